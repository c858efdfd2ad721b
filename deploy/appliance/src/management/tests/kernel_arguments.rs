//! An applied config with new kernel arguments, whose trial takes a second boot.

use super::*;
use crate::management::local_config;

const OLD: &str = "appliance.kernel.arguments=iommu=pt";
const NEW: &str = "appliance.kernel.arguments=nosmt mem=1M";

#[test]
fn applied_config_is_rolled_back_if_the_machine_boots_only_without_its_arguments() {
    for (stored, command_line, expected) in [
        (OLD, "quiet iommu=pt", NEW),
        // The new file repairs the old one.
        (OLD, "quiet", NEW),
        (NEW, "quiet nosmt mem=1M", NEW),
        (NEW, "quiet", OLD),
    ] {
        let disk = Disk::new(OLD);
        let block =
            crate::kernel::block_for_file(disk.folder.file("stored", stored).to_str().unwrap()).unwrap();
        disk.boot().stage_config(NEW.as_bytes()).unwrap();
        let store = disk.boot();
        let text = local_config(&store, &block, command_line).unwrap().unwrap();
        store.confirm_config().unwrap();
        assert_eq!(disk.config(), expected, "{stored}: {command_line}");
        assert_eq!(text, expected.as_bytes());
    }
}

#[test]
fn confirmation_before_the_trial_boot_is_rejected() {
    let disk = Disk::new(OLD);
    let store = disk.boot();
    store.stage_config(NEW.as_bytes()).unwrap();
    assert_fails(store.confirm_config(), "the next boot");
}

//! Keeps AWS-LC from reading `RNDR`, the random number register of aarch64. The architecture allows a read to
//! fail, some cloud hosts fail many in a row, and AWS-LC aborts the process after ten. Without the register
//! it seeds its generator from the kernel and from CPU jitter, as on older CPUs.
//!
//! AWS-LC's only switch is a variable, which it reads in a constructor before `main`. An earlier constructor
//! sets it, and `main` removes it, since OpenSSL in a child process or under Kerberos would read the value
//! differently. A value of the user's stays as it is. Other architectures ignore the variable, and run this
//! code so that their tests cover it.

use std::env;
use std::sync::atomic::{AtomicBool, Ordering};

const VARIABLE: &str = "OPENSSL_armcap";
/// Every detected capability but `ARMV8_RNG`.
const WITHOUT_RNDR: &str = "~0x20000";

static HAS_SET_VARIABLE: AtomicBool = AtomicBool::new(false);

/// Constructors with a priority run before those without, such as AWS-LC's. Up to 100 they are reserved.
#[used]
#[unsafe(link_section = ".init_array.00101")]
static CONSTRUCTOR: extern "C" fn() = set_variable;

extern "C" fn set_variable() {
    if env::var_os(VARIABLE).is_none_or(|value| value.is_empty()) {
        // SAFETY: before `main` no other thread has started.
        unsafe { env::set_var(VARIABLE, WITHOUT_RNDR) };
        HAS_SET_VARIABLE.store(true, Ordering::Relaxed);
    }
}

/// # Safety
///
/// No other thread may have started, since this changes the environment.
pub unsafe fn remove_variable() {
    if HAS_SET_VARIABLE.load(Ordering::Relaxed) {
        // SAFETY: no other thread has started.
        unsafe { env::remove_var(VARIABLE) };
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const PROBE: &str = "RNDR_PROBE";

    /// Has the priority of AWS-LC's constructor.
    #[used]
    #[unsafe(link_section = ".init_array")]
    static PROBE_CONSTRUCTOR: extern "C" fn() = probe;

    /// With `PROBE` set, writes the values that AWS-LC and a child process would get to that file, and exits.
    extern "C" fn probe() {
        let Some(path) = env::var_os(PROBE) else { return };
        let early = env::var(VARIABLE).ok();
        // SAFETY: before `main` no other thread has started.
        unsafe { remove_variable() };
        std::fs::write(path, format!("{early:?} {:?}", env::var(VARIABLE).ok())).unwrap();
        std::process::exit(0);
    }

    #[test]
    fn rndr_is_masked_only_for_aws_lc_and_only_without_a_value_of_the_user() {
        let path = env::temp_dir().join(format!("corelog-rndr-{}", std::process::id()));
        for (given, expected) in [
            (None, r#"Some("~0x20000") None"#),
            (Some(""), r#"Some("~0x20000") None"#),
            (Some("~0x4"), r#"Some("~0x4") Some("~0x4")"#),
            (Some("~0x20000"), r#"Some("~0x20000") Some("~0x20000")"#),
        ] {
            let mut child = Command::new(env::current_exe().unwrap());
            child.arg("--list").env(PROBE, &path).env_remove(VARIABLE).envs(given.map(|it| (VARIABLE, it)));
            assert!(child.status().unwrap().success());
            assert_eq!(std::fs::read_to_string(&path).unwrap(), expected, "given {given:?}");
            std::fs::remove_file(&path).unwrap();
        }
    }
}

//! The help of `corelog appliance`. A command accepts the options that its text lists.

pub const HELPS: &[&str] = &[OVERVIEW, KEYS, SIGN, STATUS, LOGS, DOCTOR, APPLY, UPDATE, ROLLBACK, REBOOT];

pub const OVERVIEW: &str = "\
Operate appliances over the network

Usage: corelog appliance COMMAND [OPTIONS]

Commands:
  keys      Create the keys of a fleet
  sign      Sign an update
  status    Show the state of nodes
  logs      Print a node's log
  doctor    Check the limits, file systems and kernel settings of nodes
  apply     Replace the config files of nodes, one node at a time
  update    Install a signed update, one node at a time
  rollback  Return to the previous release, one node at a time
  reboot    Reboot nodes, one at a time

A NODE is HOST or HOST:PORT; the default port is 9406. See docs/appliance/appliance-fleet.md.
";

const KEYS: &str = "\
Create the keys of a fleet

Usage: corelog appliance keys DIR

Writes operator.pem, nodes.crt and signing.key for the other commands, and node.properties, which you
append to each node's config file. Existing keys are never overwritten.
";

macro_rules! keys_option {
    () => {
        "
Options:
  --keys DIR                    The fleet's keys; also CORELOG_APPLIANCE_KEYS
"
    };
}

macro_rules! together_option {
    () => {
        "  --together                    Reboot all nodes at once; needs --force while the quorum has a leader\n"
    };
}

macro_rules! rolling_options {
    () => {
        "  --bootstrap-server HOST:PORT  Where to check the cluster's health. Default: port 9092 of the nodes
  --command-config FILE         Client properties for TLS and SASL
  --force                       Do not wait for a healthy cluster; partitions may go offline
  --timeout SECONDS             The limit of each wait, for the cluster or for a node. Default: 1800

Exit code: 0 if every node is done, 1 at the first failure.
"
    };
}

const SIGN: &str = concat!(
    "\
Sign an update

Usage: corelog appliance sign FILE --keys DIR

Verifies FILE, an update.tar, and adds or replaces its signature.
",
    keys_option!()
);

const STATUS: &str = concat!(
    "\
Show the state of nodes

Usage: corelog appliance status NODE... --keys DIR [--json]
",
    keys_option!(),
    "  --json                        Print a line of JSON for each node

Exit code: 0 if every node is healthy, 1 if a node does not respond, otherwise 2. A node is healthy if its
broker is ready, and its disks, clock and network have no problem.
"
);

const LOGS: &str = concat!(
    "\
Print a node's log

Usage: corelog appliance logs NODE --keys DIR [--follow | --previous]
",
    keys_option!(),
    "  --follow                      Keep printing new lines, also across reboots
  --previous                    Print the end of the previous boot's log, and its kernel panic
"
);

const DOCTOR: &str = concat!(
    "\
Check the limits, file systems and kernel settings of nodes

Usage: corelog appliance doctor NODE... --keys DIR [--json]

Each node runs `corelog doctor` on itself. Nothing is changed.
",
    keys_option!(),
    "  --json                        Print a line of JSON for each node

Exit code: 0 if there is nothing to change, 1 on a problem or if a node does not respond, 2 if there are only
warnings.
"
);

const APPLY: &str = concat!(
    "\
Replace the config files of nodes, one node at a time

Usage: corelog appliance apply NODE=FILE... --keys DIR [OPTIONS]

Every node validates its file first. Then each restarts its broker, or reboots if more than the broker's keys
change. It rolls the file back unless this command reaches the node again and finds the cluster healthy.
",
    keys_option!(),
    "  --dry-run                     Only validate the files
  --new-address NODE            Where the node listens under its new file; for one node only
",
    rolling_options!()
);

const UPDATE: &str = concat!(
    "\
Install a signed update, one node at a time

Usage: corelog appliance update FILE NODE... --keys DIR [OPTIONS]

Each node installs FILE while its broker runs, reboots into it, and falls back unless the broker is healthy.
",
    keys_option!(),
    "  --allow-downgrade             Accept an update that is older than the running one\n",
    together_option!(),
    rolling_options!()
);

const ROLLBACK: &str = concat!(
    "\
Return to the previous release, one node at a time

Usage: corelog appliance rollback NODE... --keys DIR [OPTIONS]

Each node reboots into the release in its other slot, and falls back unless the broker is healthy.
",
    keys_option!(),
    "  --allow-downgrade             Needed if that release is older than the running one, as it usually is\n",
    together_option!(),
    rolling_options!()
);

const REBOOT: &str = concat!(
    "\
Reboot nodes, one at a time

Usage: corelog appliance reboot NODE... --keys DIR [OPTIONS]
",
    keys_option!(),
    rolling_options!()
);

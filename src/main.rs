//! The `corelog` binary. Its code is a library, which Cargo starts to compile before the other crates have finished.

fn main() -> std::process::ExitCode {
    // SAFETY: no other thread has started.
    unsafe { corelog::run_command_line() }
}

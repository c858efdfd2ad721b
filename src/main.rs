//! The `corelog` binary. Its code is a library, which can compile before the other crates are finished.

fn main() -> std::process::ExitCode {
    // SAFETY: no other thread has started.
    unsafe { corelog::run_command_line() }
}

//! Lets the linker redirect calls of the C library to `src/interpose.rs`.

fn main() {
    for function in
        ["clock_gettime", "clock_nanosleep", "nanosleep", "epoll_wait", "getrandom", "syscall", "dlsym"]
    {
        println!("cargo::rustc-link-arg-bins=-Wl,--wrap={function}");
    }
    println!("cargo::rerun-if-changed=build.rs");
}

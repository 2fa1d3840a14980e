//! Repositories in a directory and on an S3 server.

fn main() {}

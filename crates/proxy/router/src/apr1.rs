//! Apache's variant of MD5-crypt, the default of `htpasswd`. The crates that have it are unmaintained.

use md5::{Digest, Md5};

const PREFIX: &str = "$apr1$";
const ROUNDS: u32 = 1000;
const ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
/// The order in which the bytes of the digest are encoded.
const GROUPS: [&[usize]; 6] = [&[0, 6, 12], &[1, 7, 13], &[2, 8, 14], &[3, 9, 15], &[4, 10, 5], &[11]];

/// Returns the hash of a password, with the salt of another hash.
pub(crate) fn hash(password: &[u8], salted_like: &str) -> String {
    let salt_text = salted_like.split('$').nth(2).unwrap_or_default();
    let salt = salt_text.as_bytes();
    let alternate = Md5::digest([password, salt, password].concat());
    let mut input = [password, PREFIX.as_bytes(), salt].concat();
    input.extend(alternate.iter().cycle().take(password.len()));
    let mut bits = password.len();
    while bits > 0 {
        input.push(if bits & 1 == 1 { 0 } else { password[0] });
        bits >>= 1;
    }
    let mut digest = Md5::digest(input);
    for round in 0..ROUNDS {
        let (first, last) = if round % 2 == 1 { (password, &digest[..]) } else { (&digest[..], password) };
        let unless_multiple = |divisor, part| if round.is_multiple_of(divisor) { &[][..] } else { part };
        digest = Md5::digest([first, unless_multiple(3, salt), unless_multiple(7, password), last].concat());
    }
    let encoded = GROUPS.iter().flat_map(|group| {
        let value = group.iter().fold(0, |value, index| value << 8 | usize::from(digest[*index]));
        (0..=group.len()).map(move |digit| char::from(ALPHABET[value >> (6 * digit) & 63]))
    });
    format!("{PREFIX}{salt_text}${}", encoded.collect::<String>())
}

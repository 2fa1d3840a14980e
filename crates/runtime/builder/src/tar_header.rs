//! Detection of tar archives.

pub(crate) const LENGTH: usize = 512;
const CHECKSUM: std::ops::Range<usize> = 148..156;

/// Returns `true` if bytes are the first header of an archive. Compares the checksum, which all versions of the format
/// have.
pub(crate) fn is_valid(bytes: &[u8]) -> bool {
    if bytes.len() != LENGTH {
        return false;
    }
    let field = String::from_utf8_lossy(&bytes[CHECKSUM]);
    let expected = u32::from_str_radix(field.trim_matches([' ', '\0']), 8);
    // The field itself counts as spaces.
    let others = bytes.iter().enumerate().filter(|(index, _)| !CHECKSUM.contains(index));
    let sum = others.map(|(_, byte)| u32::from(*byte)).sum::<u32>() + 8 * u32::from(b' ');
    expected == Ok(sum)
}

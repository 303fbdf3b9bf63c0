//! Prepares PEM files as people save them, because the parser skips what it doesn't recognize without a word.

use std::io::{self, BufRead, BufReader, Read};

use super::encoding;

const MAX_BYTES: u64 = 16 << 20;

/// Reads a PEM file without the spaces that its lines get when it is copied from a web page or from YAML. It also gets
/// the line break that is missing where `cat` has joined two files.
pub(crate) fn read(file: impl Read) -> io::Result<String> {
    let mut file = BufReader::new(file);
    // DER begins with the tag of a sequence and with a length of one or two bytes.
    if matches!(file.fill_buf()?, [0x30, 0x81 | 0x82, ..]) {
        let advice = "it is binary (DER); convert a certificate with: openssl x509 -inform DER -in FILE -out FILE.pem";
        return Err(io::Error::other(advice));
    }
    let bytes = encoding::read(file, MAX_BYTES)?;
    let mut text = String::new();
    for line in String::from_utf8_lossy(&bytes).replace('\u{feff}', "").split(['\n', '\r']).map(str::trim) {
        text +=
            &if line.starts_with("-----END") { line.replace("-----BEGIN", "\n-----BEGIN") } else { line.to_owned() };
        text.push('\n');
    }
    Ok(text)
}

/// Counts certificates by their BEGIN and END lines. Unlike the parser, this includes damaged ones and other forms.
pub(crate) fn count_certificates(text: &str) -> usize {
    let is_mark = |line: &&str| line.contains(" CERTIFICATE") && !line.contains("REQUEST") || line.contains(" PKCS7");
    let marks: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).filter(is_mark).collect();
    let count = |word: &str| marks.iter().map(|line| line.matches(word).count()).sum::<usize>();
    count("BEGIN ").max(count("END "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn der_gets_its_own_advice_although_it_has_zero_bytes() {
        let refusal = |bytes: &[u8]| read(bytes).unwrap_err().to_string();
        assert!(refusal(&[0x30, 0x82, 0x03, 0x00]).contains("openssl x509 -inform DER"));
        assert!(refusal(b"-\0-\0").contains("UTF-16"));
    }
}

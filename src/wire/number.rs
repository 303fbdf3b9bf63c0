//! Reads and prints numbers and truth values as Java does (`spec/instance-api.md` 1.2).

use std::fmt::LowerExp;

/// Appends a finite number as Java prints it with `Double.toString` or `Float.toString`. Examples are `1.0`, `0.35` and
/// `1.0E10`.
///
/// The number is printed with as few digits as possible, so that reading it gives the same number again. Java before
/// version 19 prints one digit more for some numbers. This function does what newer versions do.
pub(crate) fn java_decimal<F: ryu::Float + LowerExp + Into<f64>>(value: F, out: &mut Vec<u8>) {
    let size = value.into().abs();
    if size == 0.0 || (1e-3..1e7).contains(&size) {
        return out.extend_from_slice(ryu::Buffer::new().format_finite(value).as_bytes());
    }
    let mut text = format!("{value:e}");
    if !text.contains('.') {
        // Java prints at least two digits. For the smallest double this gives `4.9E-324`, although `5E-324` would be
        // read as the same number.
        text = format!("{value:.1e}");
    }
    out.extend_from_slice(text.replace('e', "E").as_bytes());
}

/// Reads a 32-bit integer: an optional sign and digits, without white space.
pub(crate) fn integer(text: &str) -> Option<i32> {
    text.parse().ok()
}

/// Reads a number that `Double.parseDouble` of Java accepts. Examples are `1`, `.5`, `5.`, `+2`, `1e3`, `2d`, `0x1p3`
/// and `Infinity`, with or without white space around them. Numbers that are too large become infinite. Unlike Java,
/// this function refuses `NaN`, because a weight or a threshold must be comparable.
pub(crate) fn decimal(text: &str) -> Option<f64> {
    let text = java_trim(text);
    let size = text.strip_prefix(['+', '-']).unwrap_or(text);
    let digits = size.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(size);
    let value = if size == "Infinity" {
        f64::INFINITY
    } else if let Some(hex) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        hex_decimal(hex)?
    } else if digits.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        digits.parse().ok()?
    } else {
        // Java refuses texts such as `+-1`, `inf` and `nan`. The parser of Rust would accept them here.
        return None;
    };
    Some(if text.starts_with('-') { -value } else { value })
}

/// Reads the part of a hexadecimal number after `0x`. It has the form `DIGITS[.DIGITS]pEXPONENT`, with up to 16 digits.
fn hex_decimal(text: &str) -> Option<f64> {
    let (significand, exponent) = text.split_once(['p', 'P'])?;
    let (whole, fraction) = significand.split_once('.').unwrap_or((significand, ""));
    let digits = u64::from_str_radix(&[whole, fraction].concat(), 16).ok()?;
    let exponent: i32 = exponent.parse().ok()?;
    // Zero times an infinite power would be no number.
    let exponent = if digits == 0 { 0 } else { exponent };
    Some(digits as f64 * 2_f64.powi(exponent.saturating_sub(4 * fraction.len() as i32)))
}

/// Reads the same texts as [`decimal`], but returns a 32-bit number.
pub(crate) fn float(text: &str) -> Option<f32> {
    decimal(text).map(|value| value as f32)
}

/// Reads a truth value. The words `true`, `on`, `yes`, `y` and `t` are true, in upper or lower case. Everything else is
/// false, even `1`.
pub(crate) fn word(text: &str) -> bool {
    ["true", "on", "yes", "y", "t"].iter().any(|yes| text.eq_ignore_ascii_case(yes))
}

/// Reads a truth value for which only the word `true` counts, in upper or lower case. Everything else is false.
pub(crate) fn strict_bool(text: &str) -> bool {
    text.eq_ignore_ascii_case("true")
}

/// Reads the value of an on-off switch. Four words stand for true and four for false, in upper or lower case
/// (`spec/operator-api.md`). Any other text gives `None`.
pub(crate) fn switch_word(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// Removes white space at both ends like `String.trim` of Java, which removes all characters up to U+0020.
fn java_trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

#[cfg(test)]
mod tests;

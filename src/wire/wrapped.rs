//! Wraps answers in a JSON object with the fields `code`, `message` and `data`.
//!
//! Nacos does so in two ways. Under `/v1/core` and for the list of namespaces, the code is like an HTTP status
//! (`spec/operator-api.md` 5.1). The HTTP status itself is 200 even if the request has failed. In the HTTP APIs of
//! Nacos 2.x and 3.x the code 0 means success, and every kind of error has its own code (`spec/grpc.md` 9). [`object`]
//! prints their answers.

use super::json;

/// Returns the JSON object `{"code":CODE,"message":MESSAGE,"data":DATA}`. `data` must be JSON.
pub(crate) fn object(code: u32, message: Option<&str>, data: &[u8]) -> Vec<u8> {
    object_of(code, message, &[data])
}

/// Like [`object`], but the data come in several pieces.
pub(crate) fn object_of(code: u32, message: Option<&str>, data: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::with_capacity(data.iter().map(|piece| piece.len()).sum::<usize>() + 64);
    out.extend_from_slice(br#"{"code":"#);
    json::write(&code, &mut out);
    out.extend_from_slice(br#","message":"#);
    json::write(&message, &mut out);
    out.extend_from_slice(br#","data":"#);
    data.iter().for_each(|piece| out.extend_from_slice(piece));
    out.push(b'}');
    out
}

/// Returns the answer to a successful request. `data` must be JSON.
pub(crate) fn success(data: &[u8]) -> Vec<u8> {
    object(200, None, data)
}

/// Returns the answer to a successful request whose result is a text.
pub(crate) fn success_text(text: &str) -> Vec<u8> {
    success(&json::to_vec(text))
}

/// Returns the answer to a request that contains a mistake.
pub(crate) fn illegal(message: &str) -> Vec<u8> {
    object(400, Some(message), b"null")
}

/// Returns the answer to a request that has failed because of an error in this node.
pub(crate) fn failed(message: &str) -> Vec<u8> {
    object(500, Some(message), b"null")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shapes() {
        assert_eq!(success(b"[]"), br#"{"code":200,"message":null,"data":[]}"#);
        assert_eq!(success_text("ok"), br#"{"code":200,"message":null,"data":"ok"}"#);
        assert_eq!(illegal("a\"b"), br#"{"code":400,"message":"a\"b","data":null}"#);
        assert_eq!(failed("x"), br#"{"code":500,"message":"x","data":null}"#);
        assert_eq!(object(0, Some("success"), b"{}"), br#"{"code":0,"message":"success","data":{}}"#);
    }
}

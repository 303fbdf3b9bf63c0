//! Has the fastest engine of Base64 for this processor, for texts with the standard alphabet and no padding.

use base64::engine;

cfg_select! {
    any(target_arch = "x86_64", all(target_arch = "aarch64", target_feature = "neon")) => {
        pub(crate) static BASE64: std::sync::LazyLock<engine::Simd> =
            std::sync::LazyLock::new(|| engine::Simd::standard(engine::general_purpose::NO_PAD));
    }
    _ => {
        pub(crate) static BASE64: engine::Scalar = engine::general_purpose::STANDARD_NO_PAD;
    }
}

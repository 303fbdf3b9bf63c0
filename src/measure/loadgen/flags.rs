//! Defines the flags that `nacre load` and `nacre drill` share, such as the URL of the tested server.

use std::path::PathBuf;

/// The server that `nacre load` or `nacre drill` tests, and the user name and password for its login.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct TargetFlags {
    /// URL of the server [env: NACRE_SERVER] [default: http://127.0.0.1:8848]
    ///
    /// Add the context path if it is not /nacos. With https://, the variable SSL_CERT_FILE can name the certificates to
    /// trust.
    #[arg(long, value_name = "URL", default_value = "", hide_default_value = true)]
    pub server: String,
    /// User to log in as
    #[arg(long, value_name = "NAME", env = "NACRE_USERNAME", requires = "password", help_heading = "Server")]
    pub username: Option<String>,
    /// Password of the user
    ///
    /// In the environment, other users of this machine can't see it.
    #[arg(long, value_name = "TEXT", env = "NACRE_PASSWORD", hide_env_values = true, help_heading = "Server")]
    pub password: Option<String>,
    /// Namespace of the services or configurations
    #[arg(long, value_name = "ID", default_value = "public", help_heading = "Server")]
    pub namespace: String,
    /// Group of the services or configurations
    #[arg(long, value_name = "NAME", default_value = "DEFAULT_GROUP", help_heading = "Server")]
    pub group: String,
    /// Simulate gRPC clients, as of Nacos 2.x and 3.x
    #[arg(long)]
    pub grpc: bool,
    /// Port of the server for gRPC [default: the port of --server + 1000]
    #[arg(long, value_name = "N", requires = "grpc", help_heading = "Server")]
    pub grpc_port: Option<u16>,
    /// Test the server even if it runs on another machine. Without this flag, that is an error
    #[arg(long, help_heading = "Server")]
    pub allow_remote: bool,
    /// Write all results as JSON; - is standard output
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
}

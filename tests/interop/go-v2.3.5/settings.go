package main

import (
	"os"
	"path/filepath"

	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

// settings adds what a story gives to the clients through variables. See tests/interop/witness/one_port.py.
func settings(client *constant.ClientConfig, port uint64) vo.NacosClientParam {
	server := constant.ServerConfig{IpAddr: "127.0.0.1", Port: port}
	if password := os.Getenv("NACRE_AUTH_ADMIN_PASSWORD"); password != "" {
		client.Username, client.Password = "nacos", password
	}
	if user := os.Getenv("INTEROP_USER"); user != "" {
		client.Username, client.Password = user, os.Getenv("INTEROP_PASSWORD")
	}
	if os.Getenv("INTEROP_ONE_PORT") != "" {
		server.GrpcPort = port
	}
	if folder := os.Getenv("INTEROP_TLS"); folder != "" {
		// Without the scheme, the login is not encrypted.
		server.Scheme = "https"
		client.TLSCfg = constant.TLSConfig{Appointed: true, Enable: true, CaFile: filepath.Join(folder, "node.pem")}
	}
	return vo.NacosClientParam{ClientConfig: client, ServerConfigs: []constant.ServerConfig{server}}
}

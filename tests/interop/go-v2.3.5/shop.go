package main

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/model"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

// runShop is the application of the stack `defects`. See tests/interop/defects/recipes.py.
func runShop(address, defect, portFile string) {
	registry := netip.MustParseAddrPort(address)
	settings := vo.NacosClientParam{
		ClientConfig: constant.NewClientConfig(constant.WithCacheDir("cache"), constant.WithLogDir("log"),
			constant.WithUpdateCacheWhenEmpty(defect == "drops-its-list")),
		ServerConfigs: []constant.ServerConfig{
			*constant.NewServerConfig(registry.Addr().String(), uint64(registry.Port()))}}
	provider := must(clients.NewNamingClient(settings))
	consumer := must(clients.NewNamingClient(settings))
	configs := must(clients.NewConfigClient(settings))
	config := vo.ConfigParam{DataId: "shop.yaml", Group: constant.DEFAULT_GROUP,
		OnChange: func(_, _, _, content string) { fmt.Println(content) }}
	var prices atomic.Value
	prices.Store("")

	http.HandleFunc("/", func(page http.ResponseWriter, _ *http.Request) { fmt.Fprintf(page, "[%s]", prices.Load()) })
	http.HandleFunc("/lost", func(http.ResponseWriter, *http.Request) {
		switch defect {
		case "dies":
			os.Exit(1)
		case "registers-once":
			provider.CloseClient()
		case "stops-listening":
			must(true, configs.CancelListenConfig(config))
		}
	})
	server := must(net.Listen("tcp", "127.0.0.1:0"))
	port := server.Addr().(*net.TCPAddr).Port
	must(true, os.WriteFile(portFile, []byte(strconv.Itoa(port)), 0o600))
	must(true, consumer.Subscribe(&vo.SubscribeParam{ServiceName: "prices",
		SubscribeCallback: func(hosts []model.Instance, _ error) { prices.Store(healthy(hosts)) }}))
	must(true, configs.ListenConfig(config))
	must(provider.RegisterInstance(vo.RegisterInstanceParam{ServiceName: "shop", Ip: "127.0.0.1",
		Port: uint64(port), Weight: 1, Enable: true, Healthy: true, Ephemeral: true}))
	must(true, http.Serve(server, nil))
}

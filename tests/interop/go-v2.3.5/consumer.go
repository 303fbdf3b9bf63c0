package main

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/clients/naming_client"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

// runConsumer is an application of the stack `deploy`. It answers /call and /providers as SpringConsumer.java does.
func runConsumer(address, port string) {
	registry := netip.MustParseAddrPort(address)
	naming := must(clients.NewNamingClient(vo.NacosClientParam{
		ClientConfig: constant.NewClientConfig(constant.WithCacheDir("cache"), constant.WithLogDir("log")),
		ServerConfigs: []constant.ServerConfig{
			*constant.NewServerConfig(registry.Addr().String(), uint64(registry.Port()))}}))
	handle := func(path string, ask func(naming_client.INamingClient) (string, error)) {
		http.HandleFunc(path, func(page http.ResponseWriter, _ *http.Request) {
			text, err := ask(naming)
			if err != nil {
				http.Error(page, err.Error(), http.StatusInternalServerError)
				return
			}
			fmt.Fprint(page, text)
		})
	}
	handle("/call", callGreeter)
	handle("/providers", listGreeters)
	must(true, http.ListenAndServe("127.0.0.1:"+port, nil))
}

// callGreeter calls the provider that the library chooses, and returns its name.
func callGreeter(naming naming_client.INamingClient) (string, error) {
	host, err := naming.SelectOneHealthyInstance(vo.SelectOneHealthInstanceParam{ServiceName: "greeter"})
	if err != nil {
		return "", err
	}
	answer, err := http.Get(fmt.Sprintf("http://%s:%d/name", host.Ip, host.Port))
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return "", fmt.Errorf("port %d answers %s", host.Port, answer.Status)
	}
	name, err := io.ReadAll(answer.Body)
	return string(name), err
}

// listGreeters returns the addresses that the library chooses from.
func listGreeters(naming naming_client.INamingClient) (string, error) {
	hosts, err := naming.SelectInstances(vo.SelectInstancesParam{ServiceName: "greeter", HealthyOnly: true})
	var addresses []string
	for _, host := range hosts {
		addresses = append(addresses, fmt.Sprintf("%s:%d", host.Ip, host.Port))
	}
	return strings.Join(addresses, ","), err
}

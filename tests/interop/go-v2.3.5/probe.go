package main

import (
	"bufio"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/model"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

// runProbe is the application of the stack `faults`. See tests/interop/witness/probe.py.
func runProbe(addresses, name, port string) {
	// By default, the cache and the log lie beside the program, which all probes share.
	settings := vo.NacosClientParam{
		ClientConfig: constant.NewClientConfig(constant.WithCacheDir("cache"), constant.WithLogDir("log"))}
	for _, address := range strings.Split(addresses, ",") {
		server := netip.MustParseAddrPort(address)
		settings.ServerConfigs = append(settings.ServerConfigs,
			*constant.NewServerConfig(server.Addr().String(), uint64(server.Port())))
	}
	naming := must(clients.NewNamingClient(settings))
	configs := must(clients.NewConfigClient(settings))
	config := vo.ConfigParam{DataId: name, Group: constant.DEFAULT_GROUP,
		OnChange: func(_, _, _, text string) { show("text", text) }}
	read := func() (string, error) { return configs.GetConfig(config) }
	lookUp := func() (string, error) {
		hosts, err := naming.SelectInstances(vo.SelectInstancesParam{ServiceName: name, HealthyOnly: true})
		return healthy(hosts), err
	}

	must(naming.RegisterInstance(vo.RegisterInstanceParam{ServiceName: name, Ip: "127.0.0.1",
		Port: must(strconv.ParseUint(port, 10, 16)), Weight: 1, Enable: true, Healthy: true, Ephemeral: true}))
	must(true, naming.Subscribe(&vo.SubscribeParam{ServiceName: name,
		SubscribeCallback: func(hosts []model.Instance, _ error) { show("list", healthy(hosts)) }}))
	must(read())
	must(true, configs.ListenConfig(config))
	show("ready", "")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "read") {
			go answer(lines.Text(), read)
		} else {
			go answer(lines.Text(), lookUp)
		}
	}
}

func answer(name string, call func() (string, error)) {
	value, err := call()
	if err != nil {
		fmt.Fprintln(os.Stderr, name, err)
		value = ""
	}
	show(name, value)
}

func healthy(hosts []model.Instance) string {
	var ports []string
	for _, host := range hosts {
		if host.Healthy {
			ports = append(ports, strconv.FormatUint(host.Port, 10))
		}
	}
	return strings.Join(ports, ",")
}

func show(word, value string) {
	fmt.Println("probe", word, value)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Real Nacos clients that carry out commands from standard input. See tests/interop/witness/program.py.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/clients/naming_client"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/model"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

type program struct {
	port                      uint64
	namespace, group, service string
	clients                   map[string]naming_client.INamingClient
	output                    sync.Mutex
}

func main() {
	if os.Args[1] == "configs" {
		runConfigClients(os.Args[2], os.Args[3])
		return
	}
	if os.Args[1] == "shop" {
		runShop(os.Args[2], os.Args[3], os.Args[4])
		return
	}
	if os.Args[1] == "consumer" {
		runConsumer(os.Args[2], os.Args[3])
		return
	}
	if os.Args[1] == "probe" {
		runProbe(os.Args[2], os.Args[3], os.Args[4])
		return
	}
	port, err := strconv.ParseUint(os.Args[1], 10, 16)
	if err != nil {
		panic(err)
	}
	p := &program{port: port, namespace: os.Args[2], group: os.Args[3], service: os.Args[4],
		clients: map[string]naming_client.INamingClient{}}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		hosts, err := p.obey(strings.SplitN(lines.Text(), " ", 3))
		if err != nil {
			p.print("error", err.Error())
		} else {
			p.print("hosts", hosts)
		}
	}
}

func (p *program) obey(words []string) ([]model.Instance, error) {
	client, err := p.client(words[0])
	if err != nil {
		return nil, err
	}
	instance := vo.RegisterInstanceParam{
		ServiceName: p.service, GroupName: p.group, Enable: true, Healthy: true, Ephemeral: true}
	if len(words) > 2 {
		if err := json.Unmarshal([]byte(words[2]), &instance); err != nil {
			return nil, err
		}
	}
	none := []model.Instance{}
	switch words[1] {
	case "register":
		_, err = client.RegisterInstance(instance)
		return none, err
	case "deregister":
		_, err = client.DeregisterInstance(vo.DeregisterInstanceParam{
			Ip: instance.Ip, Port: instance.Port, Cluster: instance.ClusterName, ServiceName: p.service,
			GroupName: p.group, Ephemeral: true})
		return none, err
	case "subscribe":
		// If a list is empty, the client also reports an error that says so.
		return none, client.Subscribe(&vo.SubscribeParam{ServiceName: p.service, GroupName: p.group,
			SubscribeCallback: func(hosts []model.Instance, _ error) { p.print("notified", append(none, hosts...)) }})
	case "choose":
		host, err := client.SelectOneHealthyInstance(vo.SelectOneHealthInstanceParam{
			ServiceName: p.service, GroupName: p.group})
		if err != nil {
			return nil, err
		}
		return []model.Instance{*host}, nil
	default:
		// The client subscribes at its first call. Later it returns the latest list that it was notified of.
		return client.SelectAllInstances(vo.SelectAllInstancesParam{ServiceName: p.service, GroupName: p.group})
	}
}

// client returns the client with this name. It creates the client at the first call.
func (p *program) client(name string) (naming_client.INamingClient, error) {
	if client, found := p.clients[name]; found {
		return client, nil
	}
	home := filepath.Join(os.Getenv("HOME"), name)
	config := constant.NewClientConfig(constant.WithNamespaceId(p.namespace),
		constant.WithCacheDir(filepath.Join(home, "cache")), constant.WithLogDir(filepath.Join(home, "log")))
	if name == "accepts-empty" {
		config.UpdateCacheWhenEmpty = true
	}
	client, err := clients.NewNamingClient(settings(config, p.port))
	if err == nil {
		p.clients[name] = client
	}
	return client, err
}

func (p *program) print(key string, value any) {
	line, err := json.Marshal(map[string]any{key: value})
	if err != nil {
		panic(err)
	}
	p.output.Lock()
	defer p.output.Unlock()
	fmt.Println(string(line))
}

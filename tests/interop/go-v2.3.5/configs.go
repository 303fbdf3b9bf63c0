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
	"github.com/nacos-group/nacos-sdk-go/v2/clients/config_client"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

const maxLineBytes = 4 << 20

// configClients are real configuration clients that carry out commands from standard input. See
// tests/interop/witness/configs.py.
type configClients struct {
	port        uint64
	group       string
	byNamespace map[string]config_client.IConfigClient
	output      sync.Mutex
}

func runConfigClients(port, group string) {
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		panic(err)
	}
	c := &configClients{port: number, group: group, byNamespace: map[string]config_client.IConfigClient{}}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, maxLineBytes)
	for lines.Scan() {
		words := strings.SplitN(lines.Text(), " ", 3)
		result, err := c.obey(words[0], words[1], words[2])
		if err != nil {
			c.print("error", err.Error())
		} else {
			c.print("result", result)
		}
	}
}

func (c *configClients) obey(namespace, command, rest string) (any, error) {
	var argument struct{ DataId, Text, Md5 string }
	if err := json.Unmarshal([]byte(rest), &argument); err != nil {
		return nil, err
	}
	client, err := c.client(namespace)
	if err != nil {
		return nil, err
	}
	config := vo.ConfigParam{DataId: argument.DataId, Group: c.group, Content: argument.Text, CasMd5: argument.Md5}
	switch command {
	case "read":
		return client.GetConfig(config)
	case "publish", "cas":
		published, err := client.PublishConfig(config)
		if err != nil && strings.Contains(err.Error(), "Cas publish fail") {
			return false, nil
		}
		return published, err
	case "remove":
		return client.DeleteConfig(config)
	default:
		config.OnChange = func(_, _, dataId, text string) { c.print("notified", []string{namespace, dataId, text}) }
		return true, client.ListenConfig(config)
	}
}

// client returns the client of this namespace. It creates the client at the first call.
func (c *configClients) client(namespace string) (config_client.IConfigClient, error) {
	if client, found := c.byNamespace[namespace]; found {
		return client, nil
	}
	home := filepath.Join(os.Getenv("HOME"), "configs")
	client, err := clients.NewConfigClient(settings(&constant.ClientConfig{
		NamespaceId: namespace, TimeoutMs: 10000,
		CacheDir: filepath.Join(home, "cache"), LogDir: filepath.Join(home, "log"), LogLevel: "warn",
	}, c.port))
	if err == nil {
		c.byNamespace[namespace] = client
	}
	return client, err
}

func (c *configClients) print(key string, value any) {
	line, err := json.Marshal(map[string]any{key: value})
	if err != nil {
		panic(err)
	}
	c.output.Lock()
	defer c.output.Unlock()
	fmt.Println(string(line))
}

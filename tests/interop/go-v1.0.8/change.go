package main

import (
	"github.com/nacos-group/nacos-sdk-go/clients/naming_client"
	"github.com/nacos-group/nacos-sdk-go/model"
	"github.com/nacos-group/nacos-sdk-go/vo"
)

// What differs between the versions of the client.

// change registers the instance again, because this version has no call for updates.
//
// The beats of the first registration would go on for good, and bring the instance back after its deregistration. A
// deregistration in another cluster ends them, and the server finds nothing to remove.
func change(client naming_client.INamingClient, to vo.RegisterInstanceParam) error {
	_, err := client.DeregisterInstance(vo.DeregisterInstanceParam{
		Ip: to.Ip, Port: to.Port, Cluster: "unused", ServiceName: to.ServiceName, GroupName: to.GroupName, Ephemeral: true,
	})
	return firstOf(err, register(client, to))
}

func isHealthy(host model.SubscribeService) bool {
	return host.Valid
}

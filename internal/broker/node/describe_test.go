package node_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// askAsCommand sends a request on a new connection of a gregor command. It returns nil if the node holds it back for a second.
func askAsCommand(c *nodetest.Cluster, h *nodetest.Host, request kmsg.Request) kmsg.Response {
	session := h.Node().API.Open(server.Peer{Listener: "PLAINTEXT"})
	hello := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "gregor", ClientSoftwareVersion: "1"}
	var answer []byte
	for _, r := range []kmsg.Request{hello, request} {
		frame := wire.AppendRequest(nil, 1, "c", r)[4:]
		for began := c.World.Now(); session.(server.Throttler).Delay(frame) > 0; c.World.Run(time.Millisecond) {
			if c.World.Now().Sub(began) > time.Second {
				return nil
			}
		}
		slot := &reservingSlot{response: make(chan []byte, 1)}
		if err := session.Request(frame, slot); err != nil {
			c.T.Fatal(err)
		}
		c.Await("the response", func() bool { return len(slot.response) > 0 })
		answer = <-slot.response
	}
	response := request.ResponseKind()
	if err := wire.ReadResponse(answer[4:], 1, response); err != nil {
		c.T.Fatal(err)
	}
	return response
}

func describesOf(topic string) []kmsg.Request {
	return []kmsg.Request{
		&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"retention.ms"}}}},
		&kmsg.DescribeTopicPartitionsRequest{Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: topic}}},
		&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}},
	}
}

func TestDescribeWaitsOnlyForItsOwnTopicsLogs(t *testing.T) {
	for slowHost := range 2 { // the controller's node, and another
		c := nodetest.NewClusterOfThree(t, 1)
		slow, other := c.Hosts[slowHost], c.Hosts[2]
		expect := func(what string, answered bool, requests ...kmsg.Request) {
			t.Helper()
			for _, r := range requests {
				if got := askAsCommand(c, slow, r) != nil; got != answered {
					t.Fatalf("%v, %s: %T answered: %t", slow, what, r, got)
				}
			}
		}
		c.CreateTopic(other, "old", 3)
		c.World.Run(time.Second)
		resume := slow.Node().StallMetadata()
		c.Slow = slow // it also receives each change after the acknowledgement
		c.CreateTopic(other, "new", 3)
		expect("an old topic", true, describesOf("old")...)
		expect("no topic", true, &kmsg.DescribeClientQuotasRequest{}, &kmsg.DescribeUserSCRAMCredentialsRequest{})
		expect("a new topic", false, describesOf("new")...)
		expect("all topics", false, &kmsg.DescribeTopicPartitionsRequest{}, &kmsg.MetadataRequest{Version: 12})

		configs := func() kmsg.DescribeConfigsResponseResource {
			return askAsCommand(c, slow, describesOf("old")[0]).(*kmsg.DescribeConfigsResponse).Resources[0]
		}
		c.Request(other, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "old",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("999999999")}}}}})
		if got := *configs().Configs[0].Value; got != "999999999" {
			t.Errorf("%v describes the old value %s", slow, got)
		}
		expect("a config that is not in force", false, describesOf("old")[2])
		c.Request(other, &kmsg.CreatePartitionsRequest{TimeoutMillis: 5000,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "old", Count: 4}}})
		expect("more partitions", false, describesOf("old")[1:]...)
		c.Request(other, &kmsg.DeleteTopicsRequest{Version: 4, TimeoutMillis: 5000, TopicNames: []string{"old"}})
		if code := kafka.ErrorCode(configs().ErrorCode); code != kafka.UnknownTopicOrPartition {
			t.Errorf("%v describes a deleted topic: %v", slow, code)
		}
		resume()
		expect("afterwards", true, describesOf("new")...)
	}
}

// Package admin inspects and manages a Kafka cluster as a client: topics, partitions, groups, configs, brokers, the
// metadata quorum, reassignments and records.
//
// Every method of Client takes a context first, returns typed results and prints nothing. The package needs only Kafka's
// public protocol, so it works against any Kafka cluster. If an older cluster does not support a request, the fields
// that depend on it are nil, empty or -1. The struct tags on the result types define the JSON that "gregor -o json"
// prints.
//
// The command line, the HTTP gateway, the schema registry and connectors use this package. What every client needs, such
// as connection settings, is in package kit.
package admin

import (
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit"
)

// Client inspects and manages one cluster. It is safe for concurrent use.
type Client struct {
	kafka   *kgo.Client
	admin   *kadm.Client
	timeout time.Duration
}

// New returns a client that sends its requests through c. The caller must close c. The timeout limits how long a broker
// may take to carry out a change. If a method sends several requests, the timeout applies to each of them.
func New(c *kgo.Client, timeout time.Duration) *Client {
	admin := kadm.NewClient(c)
	admin.SetTimeoutMillis(int32(timeout.Milliseconds()))
	return &Client{kafka: c, admin: admin, timeout: timeout}
}

// TopicPartition and Range are the kit's types, which most methods take or return.
type (
	TopicPartition = kit.TopicPartition
	Range          = kit.Range
)

func partitionSet(partitions []TopicPartition) kadm.TopicsSet {
	set := kadm.TopicsSet{}
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	return set
}

package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Disk describes the file system that holds a log directory.
type Disk struct {
	Directory string `json:"directory"`
	Total     int64  `json:"total"` // -1 if the broker does not report it
	Free      int64  `json:"free"`  // -1 if the broker does not report it
	Error     string `json:"error,omitempty"`
}

// Full reports whether the disk has no space left for records.
func (d Disk) Full() bool { return kafka.DiskFull(d.Total, d.Free) }

// Low reports whether less than 5% of the disk is free.
func (d Disk) Low() bool { return d.Total > 0 && d.Free >= 0 && d.Free < d.Total/20 }

// disks asks a broker for its log directories (KIP-827), and sets its Health.
func (c *NodeClient) disks(ctx context.Context, b *Broker) ([]Disk, error) {
	request := disksRequest()
	wire.SetTag(&request.UnknownTags, wire.HealthTag, true)
	response, err := request.RequestWith(ctx, c.kafka.Broker(int(b.ID)))
	if err != nil {
		return nil, err
	}
	b.HasHealth = wire.Tag(&response.UnknownTags, wire.HealthTag, &b.Health)
	if response.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
		b.Health.Losses = c.ownLosses(ctx, b.ID)
	}
	if slices.ContainsFunc(b.Health.Hung, func(d wire.HungDisk) bool { return d.Node == b.ID && d.Fenced }) {
		b.Fenced, b.State = true, Fenced // a node never lists itself as fenced
	}
	return disksOf(response)
}

// disksRequest returns a request for the log directories, but not for the partitions in them.
func disksRequest() *kmsg.DescribeLogDirsRequest {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	return request
}

func disksOf(response *kmsg.DescribeLogDirsResponse) ([]Disk, error) {
	if err := codeError(response.ErrorCode, nil); err != nil {
		return nil, err
	}
	if response.Version < 3 && len(response.Dirs) == 0 { // these versions have no error code (KIP-784)
		return nil, kerr.ClusterAuthorizationFailed
	}
	disks := []Disk{}
	for _, d := range response.Dirs {
		one := Disk{Directory: d.Dir, Total: d.TotalBytes, Free: d.UsableBytes}
		if err := codeError(d.ErrorCode, nil); err != nil {
			one.Error = err.Error()
		}
		disks = append(disks, one)
	}
	return disks, nil
}

// DiskProblems returns a message for each disk that is full, hangs or has failed.
func (c *NodeClient) DiskProblems(ctx context.Context) []string {
	cluster, err := c.brokers(ctx)
	if err != nil {
		return nil
	}
	c.probe(ctx, cluster.Brokers)
	var problems []string
	for _, d := range hungDisks(cluster.Brokers) {
		problems = append(problems, fmt.Sprintf("broker %d: log directory %s hangs", d.Node, d.Directory))
	}
	for _, b := range cluster.Brokers {
		for _, d := range b.Disks {
			if problem := d.problem(); problem != "" {
				problems = append(problems, fmt.Sprintf("broker %d: %s", b.ID, problem))
			}
		}
	}
	return problems
}

// hungDisks returns the hung disks that probed brokers have reported, of themselves or of others.
func hungDisks(brokers []Broker) (all []wire.HungDisk) {
	for _, b := range brokers {
		for _, d := range b.Health.Hung {
			if !slices.ContainsFunc(all, func(other wire.HungDisk) bool { return other.Node == d.Node && other.Directory == d.Directory }) {
				all = append(all, d)
			}
		}
	}
	return all
}

// CheckNode returns an error unless the client's first seed broker responds and its disks are healthy and have free
// space. It does not look at the rest of the cluster. The error matches kerr.ClusterAuthorizationFailed if the broker
// responds, but the user may not see its disks.
func (c *NodeClient) CheckNode(ctx context.Context) error {
	seeds := c.kafka.SeedBrokers()
	if len(seeds) == 0 {
		return fmt.Errorf("no broker to check")
	}
	request := disksRequest()
	wire.SetTag(&request.UnknownTags, wire.HealthTag, true)
	response, err := request.RequestWith(ctx, seeds[0])
	if err != nil {
		return err
	}
	disks, err := disksOf(response)
	if err != nil {
		return err
	}
	var health wire.Health
	wire.Tag(&response.UnknownTags, wire.HealthTag, &health)
	if err := c.checkHung(ctx, seeds[0], health.Hung); err != nil {
		return err
	}
	for _, d := range disks {
		if problem := d.problem(); problem != "" {
			return fmt.Errorf("%s", problem)
		}
	}
	return nil
}

// checkHung returns an error if one of the hung disks that a node has reported is its own.
func (c *NodeClient) checkHung(ctx context.Context, node kmsg.Requestor, hung []wire.HungDisk) error {
	if len(hung) == 0 {
		return nil
	}
	cluster, err := c.brokersFrom(ctx, node)
	if err != nil {
		return err
	}
	for _, d := range hung {
		if d.Node == cluster.Controller { // each node names itself as the controller
			return fmt.Errorf("log directory %s hangs", d.Directory)
		}
	}
	return nil
}

func (d Disk) problem() string {
	switch {
	case d.Error != "":
		return fmt.Sprintf("log directory %s has failed: %s", d.Directory, d.Error)
	case d.Full():
		return fmt.Sprintf("disk full: no space left in %s", d.Directory)
	}
	return ""
}

package admin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/kafka"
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

// Disks asks a broker for its log directories (KIP-827).
func (c *Client) Disks(ctx context.Context, broker int32) ([]Disk, error) {
	response, err := c.kafka.Broker(int(broker)).Request(ctx, disksRequest())
	if err != nil {
		return nil, err
	}
	return disksOf(response.(*kmsg.DescribeLogDirsResponse))
}

// disksRequest asks for the log directories, but not for the partitions in them.
func disksRequest() *kmsg.DescribeLogDirsRequest {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	return request
}

func disksOf(response *kmsg.DescribeLogDirsResponse) ([]Disk, error) {
	if err := codeError(response.ErrorCode, nil); err != nil {
		return nil, err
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

// DiskProblems returns a message for each disk that is full or has failed.
func (c *Client) DiskProblems(ctx context.Context) []string {
	cluster, err := c.brokers(ctx)
	if err != nil {
		return nil
	}
	c.probe(ctx, cluster.Brokers)
	var problems []string
	for _, b := range cluster.Brokers {
		for _, d := range b.Disks {
			if problem := d.problem(); problem != "" {
				problems = append(problems, fmt.Sprintf("broker %d: %s", b.ID, problem))
			}
		}
	}
	return problems
}

// CheckNode returns an error unless the client's first seed broker responds and its disks are healthy and have free
// space. It does not look at the rest of the cluster.
func (c *Client) CheckNode(ctx context.Context) error {
	seeds := c.kafka.SeedBrokers()
	if len(seeds) == 0 {
		return fmt.Errorf("no broker to check")
	}
	response, err := seeds[0].Request(ctx, disksRequest())
	if err != nil {
		return err
	}
	disks, err := disksOf(response.(*kmsg.DescribeLogDirsResponse))
	if err != nil {
		return nil // the broker responded, but this client is not allowed to see its disks
	}
	for _, d := range disks {
		if problem := d.problem(); problem != "" {
			return fmt.Errorf("%s", problem)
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

// Status summarizes the health of a cluster.
type Status struct {
	Healthy         bool           `json:"healthy"`
	Cluster         string         `json:"cluster"`
	Controller      int32          `json:"controller"` // -1: none
	Brokers         []BrokerStatus `json:"brokers"`
	Topics          int            `json:"topics"`          // excluding internal topics
	InternalTopics  int            `json:"internal_topics"` // such as __consumer_offsets
	Partitions      int            `json:"partitions"`      // across all topics
	Leaderless      int            `json:"leaderless"`
	UnderReplicated int            `json:"under_replicated"`
	Moving          int            `json:"moving"` // partitions whose replicas are being moved
	Groups          int            `json:"groups"`
	Problems        []string       `json:"problems"` // why the cluster is not healthy
	Warnings        []string       `json:"warnings"` // conditions that may become problems
}

// BrokerStatus is a broker with the number of partitions it leads and the number of replicas it hosts.
type BrokerStatus struct {
	Broker
	Leaders  int `json:"leaders"`
	Replicas int `json:"replicas"`
}

// Status returns the health of the cluster. It checks brokers, disks, the metadata quorum and partitions.
func (c *Client) Status(ctx context.Context) (Status, error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return Status{}, err
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return Status{}, err
	}
	var moves []Reassignment // brokers cannot list reassignments without a controller
	if cluster.Controller >= 0 {
		moves, _ = c.Reassignments(ctx)
	}
	groups, _ := c.Groups(ctx)
	removeDownBrokers(topics, cluster.Brokers)
	s := assess(cluster, topics, moves)
	s.Groups = len(groups)
	return s, nil
}

// assess identifies a cluster's problems and summarizes its state.
func assess(cluster Cluster, topics []Topic, moves []Reassignment) Status {
	s := Status{Cluster: cluster.ID, Controller: cluster.Controller, Moving: len(moves), Problems: []string{}, Warnings: []string{}}
	for _, b := range cluster.Brokers {
		s.Brokers = append(s.Brokers, BrokerStatus{Broker: b})
	}
	if cluster.Controller < 0 {
		s.Problems = append(s.Problems, "no controller: most voters of the metadata quorum are down")
	}
	for _, b := range cluster.Brokers {
		switch b.State {
		case Fenced:
			s.Problems = append(s.Problems, fmt.Sprintf("broker %d is down", b.ID))
		case Unreachable:
			s.Problems = append(s.Problems, fmt.Sprintf("broker %d is unreachable at %s", b.ID, b.Address()))
		}
		for _, d := range b.Disks {
			if problem := d.problem(); problem != "" {
				s.Problems = append(s.Problems, fmt.Sprintf("broker %d: %s", b.ID, problem))
			} else if d.Low() {
				s.Warnings = append(s.Warnings, fmt.Sprintf("broker %d: only %d%% of disk space is free in %s", b.ID, d.Free*100/d.Total, d.Directory))
			}
		}
	}
	s.countPartitions(topics, moves)
	if s.Leaderless > 0 {
		s.Problems = append(s.Problems, count(s.Leaderless, "partition has", "partitions have")+" no leader")
	}
	if s.UnderReplicated > 0 {
		s.Problems = append(s.Problems, count(s.UnderReplicated, "partition is", "partitions are")+" under-replicated")
	}
	s.Healthy = len(s.Problems) == 0
	return s
}

// countPartitions counts topics and partitions. A partition that is being moved does not count as under-replicated.
func (s *Status) countPartitions(topics []Topic, moves []Reassignment) {
	moving := map[TopicPartition]bool{}
	for _, m := range moves {
		moving[TopicPartition{m.Topic, m.Partition}] = true
	}
	leaders, replicas := map[int32]int{}, map[int32]int{}
	for _, t := range topics {
		if t.Internal {
			s.InternalTopics++
		} else {
			s.Topics++
		}
		for _, p := range t.Partitions {
			s.Partitions++
			leaders[p.Leader]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
			if p.Leaderless() {
				s.Leaderless++
			} else if p.UnderReplicated() && !moving[TopicPartition{p.Topic, p.Partition}] {
				s.UnderReplicated++
			}
		}
	}
	for i := range s.Brokers {
		b := &s.Brokers[i]
		b.Leaders, b.Replicas = leaders[b.ID], replicas[b.ID]
	}
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

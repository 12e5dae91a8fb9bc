//go:build integration

package lifecycle

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

// standby is a cluster with a link to the cell's topic. Its operator runs the remedy when the topic stops.
type standby struct {
	*cell
	own *harness.Cluster
	got output
}

func linkedCopy(c *cell) reader {
	return &standby{cell: c, got: output{knowsTopic: true, lossWords: "the source has deleted"}}
}

func (s *standby) start() {
	if s.own != nil {
		s.own.Nodes[0].Start()
		return
	}
	s.own = harness.StartCluster(s.T, binary, 1, nodeFlags(s.T)...)
	s.own.Run("gregor link create main --from %s --topics %s --exclude-topics _schemas --groups none", s.Nodes[0].Address, s.topic)
}

func (s *standby) stop() { s.own.Nodes[0].Stop() }

func (s *standby) hold() func() { return s.freeze(s.own.Nodes[0].Process) }

func (s *standby) poll() output {
	var link wire.LinkStatus
	out, _ := s.own.Try("gregor link status main -o json") // it fails while a topic is stopped
	if json.Unmarshal([]byte(out), &link) == nil && len(link.Topics) == 1 && link.Topics[0].State == wire.Failed {
		reason, remedy := link.Topics[0].Reason, "--skip-gap"
		if s.recreated {
			remedy = "--discard"
		}
		s.own.AwaitProblem("has stopped copying")
		s.own.Run("gregor link resume main --topic %s %s", s.topic, remedy)
		s.got.warnings = append(s.got.warnings, reason)
	}
	if copied, err := s.own.Try("gregor consume " + s.topic + " -e 2>/dev/null"); err == nil {
		earlier := slices.Clone(s.got.values) // the copy is trimmed with its source
		s.got.values = append(s.got.values, slices.DeleteFunc(strings.Fields(copied), func(v string) bool { return slices.Contains(earlier, v) })...)
	}
	return s.got
}

// oldCluster is where the topics of the column "promoted" come from.
var oldCluster *harness.Cluster

// createByLink creates the topic on the old cluster, and a copy here. The cell writes there until the promotion.
func createByLink(c *cell) {
	old := *oldCluster
	old.T = c.T
	c.old = &old
	var copied, own string
	for key, value := range c.configs {
		if strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.") || key == "min.insync.replicas" {
			own += fmt.Sprintf(" -c %s=%s", key, value)
		} else {
			copied += fmt.Sprintf(" -c %s=%s", key, value)
		}
	}
	if c.topic == "_schemas" { // a cluster has only one such topic
		c.old = harness.StartCluster(c.T, binary, 1, nodeFlags(c.T)...)
	}
	c.old.Run("gregor topic create %s -p 1%s", c.topic, copied)
	c.Run("gregor link create %[1]s --from %s --topics %[1]s%[3]s", c.topic, c.old.Nodes[0].Address, own)
	c.partitions = 1
	c.awaitMetadata(func(t kmsg.MetadataResponseTopic) bool { return len(t.Partitions) == 1 })
	if c.replicas != nil {
		c.Eventually("the copy has the replicas and the leader that the row wants", func() bool {
			brokers := kadm.NewClient(c.kafka)
			topics, err := brokers.ListTopics(c.Context(), c.topic)
			if p := topics[c.topic].Partitions[0]; err == nil && !slices.Equal(p.Replicas, c.replicas) {
				_, _ = brokers.AlterPartitionAssignments(c.Context(), kadm.AlterPartitionAssignmentsReq{c.topic: {0: c.replicas}})
				return false
			}
			_, _ = brokers.ElectLeaders(c.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{c.topic: {0: {}}})
			return err == nil && topics[c.topic].Partitions[0].Leader == c.replicas[0]
		})
	}
}

// writable returns the cluster that takes the topic's records.
func (c *cell) writable() *harness.Cluster {
	if c.old != nil {
		return c.old
	}
	return c.Cluster
}

// awaitCopy waits until a link has copied what the cell has written to the old cluster.
func (c *cell) awaitCopy() {
	if c.old == nil {
		return
	}
	client := c.old.Client()
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(c.Context(), c.topic)
	c.Check(err)
	c.Eventually("the link has caught up", func() bool { return c.offset(latest) >= ends[c.topic][0].Offset })
}

// promote gives a running reader no record to hold: like any new leader epoch, a promotion releases a share group's locks.
func promote(c *cell) {
	if c.mode == stopped {
		c.write(2)
	}
	if out := c.Run("gregor link promote %s --timeout 100s", c.topic); strings.Contains(out, "records would be") {
		c.Errorf("a warning although nothing is wrong: %s", out)
	}
	c.Run("gregor link delete %s", c.topic)
	c.old = nil
}

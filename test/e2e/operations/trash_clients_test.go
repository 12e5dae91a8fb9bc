//go:build integration && slips

package operations

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

var replacements = flag.Int("replacements", 20, "how often TestReplaceUnderClients deletes and restores its topic")

var (
	steadyProducers = []string{"java-idempotent", "java-plain", "librdkafka-idempotent", "librdkafka-plain"}
	steadyGroups    = []string{"java-classic", "java-cooperative", "java-consumer",
		"librdkafka-classic", "librdkafka-cooperative", "librdkafka-consumer"}
)

// steadyClients are unmodified clients, at their defaults except for what their names say. Their programs take the bootstrap
// servers and a topic, stop writing after a line of input, and print these lines, in which a value is PRODUCER:NUMBER:
//
//	acked PRODUCER VALUE PARTITION
//	failed PRODUCER VALUE ERROR
//	read GROUP VALUE PARTITION
//	crashed PROGRAM - ERROR
//	flushed PROGRAM -
type steadyClients struct {
	*cluster
	programs []*harness.Process

	mu       sync.Mutex
	values   map[string]map[string]bool // what each producer has had acknowledged, and each group has read
	active   map[clientPartition]time.Time
	pauses   map[string]time.Duration // each client's longest in any partition, from the start of a restore on
	restored time.Time                // when the last restore began
	failures []string
	flushed  int
}

type clientPartition struct{ client, partition string }

func startSteadyClients(c *cluster, topic string) *steadyClients {
	s := &steadyClients{cluster: c, values: map[string]map[string]bool{}, active: map[clientPartition]time.Time{},
		pauses: map[string]time.Duration{}}
	for _, name := range slices.Concat(steadyProducers, steadyGroups) {
		s.values[name] = map[string]bool{}
	}
	for _, name := range []string{"steady-java", "steady-librdkafka"} {
		command := exec.Command("../../compat/driver", name, strings.Join(c.Addresses(), ","), topic)
		program, err := harness.StartPiped(command, filepath.Join(c.TempDir(), "log"))
		c.Check(err)
		c.Cleanup(func() {
			if program.Kill(); c.Failed() {
				c.Logf("%s: %s", name, program.Tail(3000))
			}
		})
		s.programs = append(s.programs, program)
		go s.listen(program)
	}
	return s
}

func (s *steadyClients) listen(program *harness.Process) {
	for {
		line, err := program.Output.ReadString('\n')
		if err != nil {
			return
		}
		s.note(strings.TrimSpace(line))
	}
}

func (s *steadyClients) note(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch words := strings.Split(line, " "); words[0] {
	case "acked", "read":
		at := clientPartition{words[1], words[3]}
		if !s.restored.IsZero() {
			pause := min(time.Since(s.active[at]), time.Since(s.restored))
			s.pauses[at.client] = max(s.pauses[at.client], pause.Round(100*time.Millisecond))
		}
		s.values[at.client][words[2]] = true
		s.active[at] = time.Now()
	case "flushed":
		s.flushed++
	default:
		s.failures = append(s.failures, line)
	}
}

// await repeats a check of what the clients have printed until it passes.
func (s *steadyClients) await(check func() error) {
	s.Helper()
	harness.Retry(s, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		return check()
	})
}

// awaitProgress waits until some clients have written or read one more record in each partition.
func (s *steadyClients) awaitProgress(clients []string, partitions int) {
	s.Helper()
	since := time.Now()
	s.await(func() error {
		var stalled []clientPartition
		for _, client := range clients {
			for n := range partitions {
				if at := (clientPartition{client, strconv.Itoa(n)}); s.active[at].Before(since) {
					stalled = append(stalled, at)
				}
			}
		}
		if len(stalled) > 0 {
			return fmt.Errorf("no progress of %v; failures: %q", stalled, s.failures[:min(len(s.failures), 5)])
		}
		return nil
	})
}

// measureFrom starts to measure the pauses, or stops that if it gets the zero time.
func (s *steadyClients) measureFrom(start time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restored = start; start.IsZero() {
		s.Logf("longest pauses so far: %v", s.pauses)
	}
}

func (s *steadyClients) failureCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.failures)
}

// excuseVanishedPartitions forgets the later failures of records that librdkafka had queued for partitions that a new topic lacks.
// These come from the deletion, with any broker.
func (s *steadyClients) excuseVanishedPartitions(earlier int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(s.failures[earlier:], func(line string) bool {
		return strings.Contains(line, "code=_UNKNOWN_PARTITION") || strings.Contains(line, "code=_DESTROY")
	})
	s.Logf("%d sends to vanished partitions have failed", len(s.failures)-earlier-len(others))
	s.failures = s.failures[:earlier+len(others)]
}

func (s *steadyClients) stopWriting() {
	for _, program := range s.programs {
		fmt.Fprintln(program.Input)
	}
	s.await(func() error {
		if s.flushed < len(s.programs) {
			return fmt.Errorf("only %d programs have flushed their records", s.flushed)
		}
		return nil
	})
}

// orderedValues returns a topic's values, and checks that those of idempotent producers are in order and single.
func orderedValues(c *cluster, topic string) (values []string) {
	records, next := c.Read(topic), map[clientPartition]int{}
	for _, at := range slices.SortedFunc(maps.Keys(records), func(a, b position) int { return cmp.Compare(a.Offset, b.Offset) }) {
		values = append(values, records[at])
		producer, digits, _ := strings.Cut(records[at], ":")
		number, _ := strconv.Atoi(digits)
		writer := clientPartition{producer, fmt.Sprint(at.Partition)}
		if strings.HasSuffix(producer, "-idempotent") && number < next[writer] {
			c.Errorf("%v has %s after number %d", at, records[at], next[writer]-1)
		}
		next[writer] = number + 1
	}
	return values
}

// A topic is deleted, its producers create it again, and a restore replaces that.
func TestReplaceUnderClients(t *testing.T) {
	for _, recreated := range []int{3, 1} {
		t.Run(fmt.Sprintf("recreated-with-%d-of-3-partitions", recreated), func(t *testing.T) {
			t.Parallel()
			replaceUnderClients(t, 3, recreated)
		})
	}
}

func replaceUnderClients(t *testing.T, partitions, recreated int) {
	c := startCluster(t, 3, "--set", fmt.Sprint("num.partitions=", recreated))
	c.Run("gregor topic create orders -p %d", partitions)
	for _, group := range steadyGroups {
		c.Run("gregor group reset %s --topic orders --to 0 --create", group)
	}
	s, all := startSteadyClients(c, "orders"), slices.Concat(steadyProducers, steadyGroups)
	s.awaitProgress(all, partitions)
	var stored []string
	for round := range *replacements {
		failures := s.failureCount()
		length := len(c.Read("orders"))
		undo := c.Find(c.Run("gregor topic delete orders"), `gregor trash restore \w+`)
		c.Eventually("a producer has created the topic", c.Succeeds("gregor topic describe orders >/dev/null"))
		if round%2 == 0 { // a position in this topic then lies beyond records of the restored one
			c.Run("seq %d | gregor produce orders -p 0", length/partitions+300)
		}
		s.awaitProgress(steadyProducers, recreated)
		time.Sleep(time.Duration(6-round%3*3) * time.Second) // all, some or none of the groups find it, and commit
		if recreated < partitions {
			s.excuseVanishedPartitions(failures)
		}
		s.measureFrom(time.Now())
		out := c.Run("%s --replace", undo)
		s.awaitProgress(all, partitions)
		s.measureFrom(time.Time{})
		if warns := strings.Contains(out, "has fewer partitions"); warns != (recreated < partitions) {
			t.Errorf("%d partitions replace %d, but the restore says: %s", partitions, recreated, out)
		}

		copied := c.Find(c.Run("%s", c.Find(out, `gregor trash restore \w+ --as \S+`)), `restored topic (\S+)`)
		stored = append(stored, orderedValues(c, copied)...)
		c.Run("gregor topic delete %s --permanent", copied)
	}
	s.stopWriting()
	final := orderedValues(c, "orders")
	s.expectStored(append(stored, final...))
	s.expectRead(final)
}

// expectStored checks that no send has failed, and that the values include all acknowledged ones.
func (s *steadyClients) expectStored(values []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.failures); n > 0 {
		s.Errorf("%d failures, beginning with %q", n, s.failures[:min(n, 10)])
	}
	for _, producer := range steadyProducers {
		lost := maps.Clone(s.values[producer])
		for _, value := range values {
			delete(lost, value)
		}
		if len(lost) > 0 {
			s.Errorf("acknowledged records are lost: %v", lost)
		}
		s.Logf("%s: %d records acknowledged", producer, len(s.values[producer]))
	}
}

func (s *steadyClients) expectRead(values []string) {
	s.await(func() error {
		for _, group := range steadyGroups {
			skipped := slices.DeleteFunc(slices.Clone(values), func(value string) bool { return s.values[group][value] })
			if len(skipped) > 0 {
				return fmt.Errorf("group %s has skipped %d records, beginning with %s", group, len(skipped), skipped[0])
			}
		}
		return nil
	})
	s.Logf("each of %d groups has read all %d records of the topic", len(steadyGroups), len(values))
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/test/harness"
)

// rate is the part of wire's output that this command uses.
type rate struct {
	Requests float64 `json:"requests_per_s"`
	MBs      float64 `json:"mb_per_s"`
}

// trial is one load on a new cluster. Each node leads the partitions of one topic, so all nodes do the same work.
type trial struct {
	options
	load    load
	brokers harness.Brokers
}

func measure(ctx context.Context, o options, l load) (result, error) {
	dir, err := os.MkdirTemp("", "gregor-serial-")
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(ctx, 2*(harness.Patience+time.Duration(o.seconds)*time.Second))
	defer cancel()
	t := trial{o, l, harness.NewBrokers(o.gregor, dir, l.nodes)}
	defer t.brokers.Kill()
	if err := t.start(ctx); err != nil {
		return result{}, err
	}
	fetchers, err := t.countFetchers(ctx)
	if err != nil {
		return result{}, fmt.Errorf("count the fetchers: %w", err)
	}
	return t.run(ctx, map[scope]float64{perNode: 1, perFollower: float64(l.nodes - 1), perFetcher: fetchers})
}

func (t trial) start(ctx context.Context) error {
	for _, b := range t.brokers {
		b.Wrapper = []string{"env", fmt.Sprint("GOMAXPROCS=", t.procs)}
	}
	if err := t.brokers.Start(ctx); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(t.brokers.Addresses()...))
	if err != nil {
		return err
	}
	defer client.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	for node := range t.brokers {
		request.Topics = append(request.Topics, t.topicLedBy(node))
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, topic := range response.Topics {
		if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
			return fmt.Errorf("create topic %s: %w", topic.Topic, err)
		}
	}
	return t.brokers.Settle(ctx)
}

func topicName(node int) string { return fmt.Sprint("serial-", node) }

func (t trial) topicLedBy(node int) kmsg.CreateTopicsRequestTopic {
	var assignment kmsg.CreateTopicsRequestTopicReplicaAssignment
	for i := range t.brokers {
		assignment.Replicas = append(assignment.Replicas, int32((node+i)%len(t.brokers)))
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: topicName(node), NumPartitions: -1, ReplicationFactor: -1}
	for assignment.Partition = range int32(t.partitions) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	return topic
}

// countFetchers returns how many fetchers a node has on average. Each has one fetch session at its leader. They are counted
// before the load, during which a backlog could add sessions that do little.
func (t trial) countFetchers(ctx context.Context) (float64, error) {
	nodes, sessions := len(t.brokers), 0
	err := harness.AwaitEvery(ctx, time.Second, harness.Patience, func() error {
		before := sessions
		sessions = 0
		for _, b := range t.brokers {
			_, metrics := b.Get("/metrics")
			_, value, _ := strings.Cut(metrics, "\ngregor_fetch_sessions ")
			var count int
			if _, err := fmt.Sscan(value, &count); err != nil {
				return fmt.Errorf("the node at %s does not report gregor_fetch_sessions", b.Address)
			}
			sessions += count
		}
		if sessions != before || sessions < nodes*(nodes-1) {
			return fmt.Errorf("the followers are still connecting, and have %d fetch sessions", sessions)
		}
		return nil
	})
	return float64(sessions) / float64(nodes), err
}

// run runs the clients of all nodes, and profiles the nodes meanwhile.
func (t trial) run(ctx context.Context, instances map[scope]float64) (result, error) {
	n := len(t.brokers)
	produced, fetched := make([]rate, n), make([]rate, n)
	cpu, mutex := make([][]sample, n), make([][]sample, n)
	group, ctx := errgroup.WithContext(ctx)
	for node := range n {
		group.Go(func() error { return t.client(ctx, node, &produced[node], 1, "-batch", strconv.Itoa(t.load.batch)) })
		group.Go(func() error { return t.profile(ctx, node, &cpu[node], "cpu", "profile") })
		if t.load.consumers > 0 {
			group.Go(func() error {
				return t.client(ctx, node, &fetched[node], t.load.consumers, "-mode", "follow", "-session")
			})
		}
		if t.mutex {
			group.Go(func() error { return t.profile(ctx, node, &mutex[node], "mutex", "mutex") })
		}
	}
	if err := group.Wait(); err != nil {
		return result{}, err
	}
	samples := slices.Concat(cpu...)
	r := result{Load: t.load.name, CPUSeconds: totalSeconds(samples), LockWaits: longestWaits(slices.Concat(mutex...))}
	for node := range n {
		r.Requests += produced[node].Requests
		r.MBs += produced[node].MBs
		r.Fetches += fetched[node].Requests
	}
	r.Shares = attribute(samples, stages, instances)
	if r.Cores = usableCores(r.Shares); r.Cores == 0 {
		return result{}, errors.New("the profiles have no sample of any stage; raise -seconds")
	}
	return r, nil
}

// client runs wire on a node's topic, with a number of connections for each partition.
func (t trial) client(ctx context.Context, node int, into *rate, connections int, flags ...string) error {
	flags = append(flags, "-addr", t.brokers[node].Address, "-topic", topicName(node), "-seconds", strconv.Itoa(t.seconds),
		"-partitions", strconv.Itoa(t.partitions), "-conns", strconv.Itoa(connections*t.partitions), "-inflight", strconv.Itoa(t.inFlight))
	command := exec.CommandContext(ctx, t.wire, flags...)
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return json.Unmarshal(output, into)
}

// profile waits for as long as wire warms up, and then takes a profile from a route under /debug/pprof/.
func (t trial) profile(ctx context.Context, node int, into *[]sample, kind, route string) error {
	select {
	case <-time.After(time.Duration(t.seconds) * time.Second / 5):
	case <-ctx.Done():
	}
	data, err := download(ctx, fmt.Sprintf("http://%s/debug/pprof/%s?seconds=%d", t.brokers[node].HTTP, route, t.seconds))
	if err != nil {
		return err
	}
	if *into, err = parseSamples(data); err != nil || t.profiles == "" {
		return err
	}
	if err := os.MkdirAll(t.profiles, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.profiles, fmt.Sprintf("%s-%d.%s.pprof", t.load.name, node, kind)), data, 0o644)
}

// download is like Broker.Get, whose time limit is too short for a profile.
func download(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, response.Status)
	}
	return io.ReadAll(response.Body)
}

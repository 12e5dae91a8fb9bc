package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// untilReplicas waits until the topic has partitions, and each has n replicas that are all in sync.
func (sh *shell) untilReplicas(topic string, n int) {
	sh.t.Helper()
	sh.within(time.Minute, func(r result) bool {
		var partitions []admin.Partition
		return json.Unmarshal([]byte(r.stdout), &partitions) == nil && len(partitions) > 0 &&
			!slices.ContainsFunc(partitions, func(p admin.Partition) bool { return len(p.Replicas) != n || len(p.ISR) != n })
	}, "partition", "list", topic, "-o", "json")
}

// alter runs "topic alter", which must print want.
func (sh *shell) alter(want string, args ...string) {
	sh.t.Helper()
	r := sh.run("", append([]string{"topic", "alter"}, args...)...)
	contains(sh.t, strings.Join(strings.Fields(r.stdout+r.stderr), " "), want)
}

func TestTopicGetsReplicasWhileTheClusterGrows(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	options := []gregortest.Option{gregortest.With("auto.replica.rebalance.enable", "true"),
		gregortest.With("auto.replica.rebalance.delay.ms", "1000"), gregortest.With("offsets.topic.num.partitions", "2")}
	first := sh.start(options...)
	sh.must("", "topic", "create", "words", "more", "-p", "4")
	sh.must(strings.Repeat("a line\n", 1000), "produce", "words")
	sh.must("", "group", "reset", "g", "--create", "--topic", "words", "--to", "earliest")
	sh.alter(`3 replicas of "words" need 3 nodes, but the cluster has 1: add nodes`, "words", "-r", "3")
	options = append(options, gregortest.With("join", first.Addr()))
	second, third := gregortest.Start(t, options...), gregortest.Start(t, options...)

	sh.alter("topic more has 3 replicas topic words has 3 replicas", "words", "more", "-r", "3")
	sh.untilReplicas("__consumer_offsets", 3) // the command has not stopped the cluster's own moves
	sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "follower") == 2 }, "cluster", "describe")
	first.Stop()
	sh.set("GREGOR_BOOTSTRAP", second.Addr()+","+third.Addr())
	sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "a line\n") == 1000 }, "consume", "words", "-e")

	sh.within(time.Minute, func(r result) bool { return strings.Contains(r.stdout, "fenced") }, "cluster", "describe")
	sh.alter("topic words has 2 replicas", "words", "-r", "2", "-c", "min.insync.replicas=2")
	sh.untilReplicas("words", 2) // so the replicas of the stopped node have gone
	sh.alter("the cluster has 3 (down: 0): start more nodes", "words", "-r", "3")
	sh.alter("has min.insync.replicas=2, so it needs at least 2 replicas", "words", "-r", "1", "--dry-run")
	sh.alter("topic words would have 1 replica", "words", "-r", "1", "--unset", "min.insync.replicas", "--dry-run")
	sh.untilReplicas("words", 2)
	sh.alter(`"replication": 1, "moves": [`, "words", "-r", "1", "-c", "min.insync.replicas=1", "-p", "5", "-o", "json")
	sh.untilReplicas("words", 1)
	sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "a line\n") == 1000 }, "consume", "words", "-e")
}

func TestChosenNumberOfReplicasStaysAsNodesJoin(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	options := []gregortest.Option{gregortest.With("auto.replica.rebalance.enable", "true"),
		gregortest.With("auto.replica.rebalance.delay.ms", "1000")}
	first := sh.start(options...)
	sh.says("topic create chosen grows -p 1")
	sh.alter("topic chosen has 1 replica", "chosen", "-r", "1")
	gregortest.Start(t, append(options, gregortest.With("join", first.Addr()))...)
	sh.untilReplicas("grows", 2)
	sh.says("topic describe chosen", "replication 1")
}

func TestLongerRetentionSaysThatItDeletesABackfill(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.says("topic create backfill live -p 1")
	sh.must(fmt.Sprintln(time.Now().AddDate(0, 0, -30).UnixMilli(), "old"), "produce", "backfill", "-f", `%T %v\n`)
	sh.says("produce live new")
	for _, change := range []string{"--topic backfill retention.ms", "--broker-defaults log.retention.ms"} {
		r := sh.run("", strings.Fields("config set --dry-run "+change+"=1209600000")...)
		contains(t, r.stdout+r.stderr, "1 record", "backfill")
		if strings.Contains(r.stdout+r.stderr, "live") {
			t.Errorf("%s: the topic with new records loses nothing, but: %+v", change, r)
		}
	}
}

func TestChangeOfReplicasContinuesAMoveInProgress(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 3)
	sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	client := admin.New(lagClient(t, cluster.Brokers[0].Addr()), time.Minute)
	if _, err := client.CreateTopic(t.Context(), admin.NewTopic{Name: "t", Partitions: -1, Replication: -1, Assignment: map[int32][]int32{0: {0}}}); err != nil {
		t.Fatal(err)
	}
	sh.says("produce t a")
	sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "follower") == 2 }, "cluster", "describe")
	cluster.Brokers[2].Stop()
	sh.set("GREGOR_BOOTSTRAP", cluster.Brokers[0].Addr())
	sh.says("partition move t --to 2")                        // it cannot finish
	sh.alter("COPIES t 0 2 2,1", "t", "-r", "2", "--dry-run") // not node 0, which the partition is leaving
	sh.alter("topic t is changing to 2 replicas", "t", "-r", "2", "--no-wait")

	sh.says("topic describe t", "2,1,0", "replication 2")

	plan, err := client.Placement.PlanReplication(t.Context(), []string{"t"}, 2, nil)
	if err != nil || len(plan.Moves) > 0 {
		t.Fatalf("a second plan has moves: %+v, %v", plan, err)
	}
	restarted := false
	err = client.Placement.AwaitReplication(t.Context(), plan, func(p admin.ReplicationProgress) {
		if !restarted && slices.Equal(p.Waiting, []int32{2}) && p.Done == 0 {
			restarted = true
			cluster.Brokers[2].Restart()
		}
	})
	if err != nil || !restarted {
		t.Fatalf("the wait has ended before node 2 had a copy: %v", err)
	}
	sh.untilReplicas("t", 2)
	sh.within(time.Minute, func(r result) bool { return r.stdout == "a\n" }, "consume", "t", "-e")
}

func TestChangeOfReplicasEndsWithItsMove(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 3)
	sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	client := admin.New(lagClient(t, cluster.Brokers[0].Addr()), time.Hour) // the wait must not depend on the timeout
	sh.must("", "config", "set", "--broker-defaults", "replica.move.bytes.per.second=1024")
	for topic, commands := range map[string][]string{
		"cancelled": {"partition cancel cancelled"},
		"recreated": {"topic delete recreated", "topic create recreated -p 1 -r 1"},
	} {
		sh.must("", "topic", "create", topic, "-p", "1", "-r", "1")
		for range 8 {
			sh.must(strings.Repeat(strings.Repeat("x", 999)+"\n", 1000), "produce", topic)
		}
		sh.says("topic alter " + topic + " -r 3 --no-wait")
		plan, err := client.Placement.PlanReplication(t.Context(), []string{topic}, 3, nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err = client.Placement.AwaitReplication(ctx, plan, func(admin.ReplicationProgress) {
			for _, command := range commands {
				sh.must("", strings.Fields(command)...)
			}
			commands = nil
		})
		cancel()
		if !errors.Is(err, admin.ErrOvertaken) {
			t.Errorf("%s: %v", topic, err)
		}
	}
}

// Command upgrade replaces the nodes of a running cluster one by one with a different version, while clients produce,
// consume, work off a queue and change topics. It fails if an acknowledged record is lost or duplicated, if a producer or
// consumer with default settings sees an error, or if the share group misses a job.
//
// It then replaces them with the old version again. "make upgrade-nodes" builds both versions and starts this command.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

const nodeCount = 3

func main() {
	from := flag.String("from", "", "path to the old binary")
	to := flag.String("to", "bin/gregor", "path to the new binary")
	pause := flag.Duration("pause", 5*time.Second, "how long each mix of versions runs")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if err := run(ctx, *from, *to, *pause); err != nil {
		log.Fatalf("upgrade from %s: %v", filepath.Base(*from), err)
	}
}

func run(ctx context.Context, from, to string, pause time.Duration) (err error) {
	dir, err := os.MkdirTemp("", "gregor-upgrade-")
	if err != nil {
		return err
	}
	defer func() {
		if err == nil {
			err = os.RemoveAll(dir)
		} else {
			err = fmt.Errorf("%w\nthe logs are in %s", err, dir)
		}
	}()
	say := log.New(os.Stdout, filepath.Base(from)+": ", 0)
	nodes := harness.NewBrokers(from, dir, nodeCount)
	defer nodes.Kill()
	if err := nodes.Start(ctx); err != nil {
		return err
	}
	load, err := startLoad(ctx, nodes)
	if err != nil {
		return err
	}
	jobs, err := startQueue(ctx, nodes.Addresses())
	if err != nil {
		return err
	}
	// The client reports an error if its coordinator stops during the group's first join, which takes three seconds.
	consumes := harness.Until("the group consumes", func() bool { return load.consumed.Load() > 0 })
	if err := harness.Await(ctx, time.Minute, consumes); err != nil {
		return err
	}
	say.Printf("%d nodes on the old version; %s\n", nodeCount, load.progress())
	// Node 0 is the active controller at first. When it stops for its upgrade, a node running the old version takes
	// over. Node 0 restarts a second time when all nodes are running the new version.
	for turn, binary := range slices.Concat(slices.Repeat([]string{to}, nodeCount+1), slices.Repeat([]string{from}, nodeCount)) {
		id := turn % nodeCount
		n := nodes[id]
		time.Sleep(pause)
		if err := load.changeTopics(ctx); err != nil {
			return fmt.Errorf("change topics: %w", err)
		}
		began := time.Now()
		if err := n.Stop(30 * time.Second); err != nil {
			return err
		}
		n.Binary = binary
		if err := n.Start(ctx); err != nil {
			return err
		}
		if err := nodes.Settle(ctx); err != nil { // as an operator does before upgrading the next node
			return err
		}
		say.Printf("node %d runs %s after %.1f s; %s\n", id, filepath.Base(binary), time.Since(began).Seconds(), load.progress())
		if isUpgraded := turn == nodeCount; isUpgraded {
			if err := jobs.awaitLetter(ctx); err != nil {
				return err
			}
		}
	}
	time.Sleep(pause)
	if err := load.finish(ctx); err != nil {
		return err
	}
	if err := jobs.finish(ctx); err != nil {
		return err
	}
	say.Printf("the share group has continued: %s\n", jobs.progress())
	say.Printf("upgraded and downgraded: %s, none lost or duplicated, no client errors\n", load.progress())
	return nil
}

// sequenceOf returns the producer and the number in a record's value.
func sequenceOf(value []byte) (producer string, number int, err error) {
	producer, text, _ := strings.Cut(string(value), " ")
	number, err = strconv.Atoi(text)
	return producer, number, err
}

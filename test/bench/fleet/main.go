// Command fleet puts the load of a company on a cluster: thousands of producers at a fixed rate, and consumer groups that
// read all records. Each client is a franz-go client with its own connections.
//
// It prints a line of JSON with the rate, the latency from producer to consumer, and the brokers' CPU time. It fails
// unless each record is acknowledged, and read by each group.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

type options struct {
	brokers         []string
	pids            []int
	topic           string
	producers       int
	groups, members int
	rate            float64 // bursts per second
	burst, size     int
	length          time.Duration
	maxP99          time.Duration
}

func main() {
	o := options{brokers: []string{"127.0.0.1:9092"}}
	flag.Func("addr", "connect to these comma-separated `addresses`", func(list string) error {
		o.brokers = strings.Split(list, ",")
		return nil
	})
	flag.Func("pid", "measure the CPU time of the process with this `id`; can be repeated", func(text string) error {
		pid, err := strconv.Atoi(text)
		o.pids = append(o.pids, pid)
		return err
	})
	flag.StringVar(&o.topic, "topic", "fleet", "use this existing `topic`")
	flag.IntVar(&o.producers, "producers", 1000, "number of producers")
	flag.IntVar(&o.groups, "groups", 1, "number of consumer groups")
	flag.IntVar(&o.members, "members", 10, "number of consumers in each group")
	flag.Float64Var(&o.rate, "rate", 1000, "bursts per second, of all producers together")
	flag.IntVar(&o.burst, "burst", 1, "records that a producer sends to one partition at once")
	flag.IntVar(&o.size, "size", 1024, "bytes per record value")
	flag.DurationVar(&o.length, "for", 10*time.Second, "measure for this `duration`, after a warm-up one fifth as long")
	flag.DurationVar(&o.maxP99, "max-p99", 0, "search from -rate for the highest rate whose p99 is below this `duration`")
	flag.Parse()
	debug.SetGCPercent(400) // the clients' own collections would show in the latencies
	r, err := run(o)
	if err != nil {
		fmt.Fprintln(os.Stderr, "fleet:", err)
		os.Exit(1)
	}
	_ = json.NewEncoder(os.Stdout).Encode(r)
}

func run(o options) (result, error) {
	if o.size < stampSize || min(o.producers, o.groups, o.members, o.burst) < 1 || !(o.rate > 0) {
		return result{}, fmt.Errorf("all numbers must be positive, and -size at least %d", stampSize)
	}
	f := &fleet{options: o}
	defer f.close()
	if err := f.start(); err != nil {
		return result{}, err
	}
	if _, err := f.offer(o.rate, o.length/5); err != nil {
		return result{}, err
	}
	measure := func(rate float64) (result, error) { return f.offer(rate, o.length) }
	if o.maxP99 > 0 {
		return highestRate(o.rate, o.maxP99, measure)
	}
	return measure(o.rate)
}

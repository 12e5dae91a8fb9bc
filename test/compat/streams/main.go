// Command streams compares package streams with Java's Kafka Streams on a live cluster. It generates random topologies,
// splits the input of each into three parts, and runs each topology four times. In the first run, which is the
// reference, Java processes all parts. In the second run, Go processes all parts. In the third run, Java processes the
// first and last parts and Go the middle one. In the fourth run, Go and Java swap roles. Afterwards, everything on the
// cluster that does not depend on timing must match byte for byte: results, changelogs, repartition topics, topic
// configs, and committed offsets with their metadata. differences.go has the cases in which Go differs on purpose.
//
// It prints its seed, and exits with status 1 if anything differs. test/compat/run starts it.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"time"
)

var (
	addr       = flag.String("broker", "127.0.0.1:9092", "address of the cluster")
	classes    = flag.String("java", "", "class path of Kafka Streams and the compiled java/Twin.java")
	seed       = flag.Uint64("seed", 0, "seed for the topologies and inputs; 0 picks a random seed")
	topologies = flag.Int("topologies", len(themes), "number of topologies")
	only       = flag.String("only", "", "run only the topologies with these numbers: 1,2,…")
	orders     = flag.String("orders", "jjj,ggg,jgj,gjg", "which side (j for Java, g for Go) runs each part of a topology; the first order is the reference")
	records    = flag.Int("records", 25, "average number of records per input topic and part")
	together   = flag.Int("together", 6, "number of topologies to run concurrently")
	report     = flag.String("report", "", "also write the results table to this file")
	within     = flag.Duration("within", 3*time.Minute, "time limit for each part")
	list       = flag.Bool("list", false, "print the topologies without running them")
)

func main() {
	flag.Parse()
	for *seed == 0 {
		*seed = rand.Uint64N(1_000_000_000)
	}
	if *list {
		for i := range *topologies {
			fmt.Printf("# %d %s\n%s", i, generate(*seed, i).Name, generate(*seed, i).Lines())
		}
		return
	}
	log.SetFlags(0)
	equal, err := run(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	if !equal {
		os.Exit(1)
	}
}

func run(ctx context.Context) (equal bool, err error) {
	dir, err := os.MkdirTemp("", "compat-streams")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	b, err := dial(*addr)
	if err != nil {
		return false, err
	}
	defer b.client.Close()
	java, err := startJava(*classes, os.Stderr)
	if err != nil {
		return false, err
	}
	defer java.close()
	r := &runner{orders: strings.Split(*orders, ","), broker: b, java: java, dir: dir, base: base(time.Now())}
	t := r.all(ctx)
	t.print(os.Stdout)
	if *report != "" {
		f, err := os.Create(*report)
		if err != nil {
			return false, err
		}
		defer f.Close()
		t.print(f)
	}
	return t.equal(), nil
}

// base returns the timestamp at which the input records start. It is in the past, but recent enough that brokers do not
// delete the records. It falls on the hour, so that window boundaries are the same whenever a seed is reused.
func base(now time.Time) int64 { return now.Add(-time.Hour).Truncate(time.Hour).UnixMilli() }

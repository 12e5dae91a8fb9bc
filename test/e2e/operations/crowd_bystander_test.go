//go:build integration && crowd

package operations

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// bystanderVariable holds the addresses of a cluster, and turns the test binary into its bystander. In the crowd's own process,
// a client would mostly measure how long its goroutines wait for those of the crowd.
const bystanderVariable = "BYSTANDER_OF"

func init() {
	if addresses := os.Getenv(bystanderVariable); addresses != "" {
		log.Fatal(commitForEver(strings.Split(addresses, ",")))
	}
}

// commitForEver commits the offsets of a whole topic, which makes a request of more than 1 KiB. It prints the time of each commit.
func commitForEver(addresses []string) error {
	// The client keeps its metadata, so that a commit is one request on an open connection, as a consumer's is.
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.ClientID("bystander"), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(time.Hour), kgo.MetadataMaxAge(time.Hour))
	if err != nil {
		return err
	}
	var offsets kadm.Offsets
	for p := range int32(crowdPartitions) {
		offsets.AddOffset(fmt.Sprint("t", crowdTopics), p, 0, -1)
	}
	ctx := context.Background()
	commit := func() error { return kadm.NewClient(client).CommitAllOffsets(ctx, "bystander", offsets) }
	for {
		began := time.Now()
		if err := harness.Await(ctx, harness.Patience, commit); err != nil {
			return err
		}
		fmt.Println(time.Since(began))
		time.Sleep(100 * time.Millisecond)
	}
}

// bystander is a process that runs commitForEver.
type bystander struct {
	cluster *cluster
	process *harness.Process
	seen    int // commits
}

func startBystander(c *cluster) *bystander {
	command := exec.Command(os.Args[0])
	command.Env = []string{bystanderVariable + "=" + strings.Join(c.Addresses(), ",")}
	b := &bystander{cluster: c, process: harness.Launch(c.T, command)}
	b.slowest() // the first commit creates the topic for offsets
	return b
}

// slowest waits for the commit in progress, and returns the longest one since the last call.
func (b *bystander) slowest() (longest time.Duration) {
	times := strings.Fields(b.process.Log())
	finished := len(times)
	b.cluster.Eventually("the bystander commits", func() bool {
		times = strings.Fields(b.process.Log())
		return len(times) > finished
	})
	for _, text := range times[b.seen:] {
		took, err := time.ParseDuration(text)
		b.cluster.Check(err)
		longest = max(longest, took)
	}
	b.seen = len(times)
	return longest
}

//go:build integration && linux

package costs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/harness"
)

// patience turns a hang into a failure.
const patience = 10 * time.Minute

// site is one binary and its node, which all rows share. Each row has a copy with its own test.
type site struct {
	*testing.T
	*shapes
	node    *harness.Node
	sinkDir string
	made    map[string]bool // the topics and files that rows only read
}

func startSite(t *testing.T, binary string, shapes *shapes) site {
	s := site{T: t, shapes: shapes, sinkDir: t.TempDir(), made: map[string]bool{}}
	target, err := filepath.Abs(binary)
	s.check(err)
	link := filepath.Join(t.TempDir(), "gregor") // the harness needs that name
	s.check(os.Symlink(target, link))
	s.node = harness.StartCluster(t, link, 1, "--set", "connector.files.dir="+s.sinkDir).Nodes[0]
	s.node.Cluster.Env = []string{"GREGOR_CONNECT=" + s.url("/connect"), "GREGOR_REGISTRY=" + s.url("/registry")}
	return s
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) url(path string) string { return "http://" + s.node.HTTP + path }

// client returns one that lasts as long as the row.
func (s *site) client(options ...kgo.Opt) *kgo.Client {
	client := s.node.Cluster.Client(append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	s.Cleanup(client.Close)
	return client
}

// run runs a command line to its end. It returns its output and its CPU time.
func (s *site) run(line ...string) (output []byte, seconds float64, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience) // the row's context ends before its cleanup
	defer cancel()
	program := line[0]
	if program == "gregor" {
		program = s.node.Binary
	}
	file, err := os.Create(filepath.Join(s.node.Cluster.Home, "output"))
	s.check(err)
	defer file.Close()
	var complaints strings.Builder
	command := exec.CommandContext(ctx, program, line[1:]...)
	command.Env = s.node.Cluster.Environment()
	command.Stdout, command.Stderr = file, &complaints
	if err := command.Run(); err != nil {
		return nil, 0, fmt.Errorf("%s: %w: %s", filepath.Base(line[0]), err, &complaints)
	}
	output, err = os.ReadFile(file.Name())
	return output, (command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds(), err
}

// gregor runs a command that sets something up.
func (s *site) gregor(args ...string) []byte {
	s.Helper()
	output, _, err := s.run(append([]string{"gregor"}, args...)...)
	s.check(err)
	return output
}

// inNode returns what the node and its child processes use during some work.
func (s *site) inNode(records int, work func() error) (cost, error) {
	secondsBefore, writtenBefore := s.nodeTotals()
	err := work()
	seconds, written := s.nodeTotals()
	return cost{seconds - secondsBefore, float64(records), (written - writtenBefore) / float64(records)}, err
}

func (s *site) nodeTotals() (seconds, written float64) {
	node := s.node.Process.PID()
	for _, pid := range append(cputime.Children(node), node) {
		counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
		s.check(err)
		_, rest, _ := strings.Cut(string(counters), "\nwrite_bytes: ")
		number, _, _ := strings.Cut(rest, "\n")
		bytes, err := strconv.ParseFloat(number, 64)
		s.check(err)
		seconds += cputime.Seconds(pid)
		written += bytes
	}
	return seconds + cputime.ReapedSeconds(node), written
}

package pods

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

// Cluster is a release that belongs to a test. Its commands and clients run on the clients' host, as the admin, and
// start from the chart's bootstrap addresses. It has Pods instead of Nodes.
type Cluster struct {
	*harness.Cluster
	*Release
}

// NewCluster installs the release "gregor" on a new platform, and starts no pods. The values are as for Platform.Install.
func NewCluster(t testing.TB, binary string, values ...string) *Cluster {
	t.Helper()
	platform, err := New(binary, t.TempDir(), 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(platform.Close)
	return install(t, platform, "gregor", values)
}

// StartCluster is like NewCluster, but also calls Start.
func StartCluster(t testing.TB, binary string, values ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, binary, values...)
	c.Start()
	return c
}

// NewNeighbour installs another release on the same platform, and starts no pods.
func (c *Cluster) NewNeighbour(name string, values ...string) *Cluster {
	c.Helper()
	return install(c.T, c.Platform, name, values)
}

func install(t testing.TB, platform *Platform, name string, values []string) *Cluster {
	t.Helper()
	c := &Cluster{Cluster: harness.NewCluster(t, platform.binary)}
	var err error
	c.Release, err = platform.Install(name, values...)
	c.Check(err)
	c.Seeds, c.Wrapper, c.Login = c.Bootstrap(), platform.ClientWrapper(), c.ClientOptions()
	if c.Secure() {
		c.Env = []string{"GREGOR_CLIENT=" + c.AdminFile()}
	}
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		for _, pod := range c.created {
			// Not Logf, which would bury the reason for the failure under the logs.
			fmt.Printf("%s: pod %s\n%s\n", t.Name(), pod.Name, pod.Process.Tail(12000))
		}
	})
	return c
}

// Start starts the pods that do not run. It returns when all pods are ready and the cluster is healthy.
func (c *Cluster) Start() {
	c.Helper()
	c.Check(c.StartAll())
	c.AwaitReady(c.Pods...)
	c.AwaitHealthy()
}

// AwaitReady waits until each pod passes the readiness probe. It ends the test if one of them exits.
func (c *Cluster) AwaitReady(pods ...*Pod) {
	c.Helper()
	for _, pod := range pods {
		c.Check(pod.Process.Await(c.Context(), harness.Patience, pod.Ready))
	}
}

// Exec runs gregor in a pod, as kubectl exec does, and returns all that it printed.
func (c *Cluster) Exec(pod *Pod, arguments ...string) (string, error) {
	c.Helper()
	process := harness.Launch(c.T, pod.Command(arguments...))
	err := process.Wait(harness.Patience)
	c.Logf("%s$ gregor %v\n%s", pod.Name, arguments, process.Log())
	return process.Log(), err
}

// OwnClock gives a pod a clock of its own, from its next start on. See harness.ClockFile for the program that this needs.
func (c *Cluster) OwnClock(pod *Pod) *harness.Clock {
	clock := harness.NewClock(c.T)
	pod.Env = append(pod.Env, clock.Variable())
	pod.Mounts = append(pod.Mounts, filepath.Dir(string(clock.ClockFile)))
	return clock
}

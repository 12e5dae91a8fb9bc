package cli

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

// machine is a machine with its own home directory, on which gregor runs.
type machine struct {
	t    *testing.T
	home string
}

func (h machine) command(arguments ...string) *exec.Cmd {
	c := exec.Command(os.Args[0], arguments...)
	c.Dir = h.home
	c.Env = []string{runMain + "=1", "HOME=" + h.home, "PATH=" + os.Getenv("PATH")}
	return c
}

// run runs a command in the test's process, whose working directory is not the machine's.
func (h machine) run(arguments ...string) result {
	return runIn(environmentIn(h.home), "", arguments...)
}

// gregor runs a command that must succeed, and returns its output.
func (h machine) gregor(arguments ...string) string {
	h.t.Helper()
	r := h.run(arguments...)
	if r.status != 0 {
		h.t.Fatalf("gregor %s: %s", strings.Join(arguments, " "), r.text())
	}
	return r.stdout
}

// createUser creates a user, whose settings the command writes below its working directory. It returns the file for Java.
func (h machine) createUser(name string) string {
	h.t.Helper()
	if out, err := h.command("user", "create", name).CombinedOutput(); err != nil {
		h.t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(h.home, name, "java.properties")
}

// start starts a node and waits until it serves clients. If kill is not 0, it kills the node after that duration
// instead.
func (h machine) start(kill time.Duration, arguments ...string) *harness.Process {
	h.t.Helper()
	if !slices.Contains(arguments, "--listen") {
		arguments = append(arguments, "--listen", "127.0.0.1:0")
	}
	c := h.command(append([]string{"start", "--http", "off"}, arguments...)...)
	node := harness.Launch(h.t, c)
	if kill > 0 {
		time.Sleep(kill)
		node.Kill()
		return nil
	}
	serves := harness.Until("the node serves", func() bool { return strings.Contains(node.Log(), "msg=serving") })
	if err := node.Await(h.t.Context(), harness.Patience, serves); err != nil {
		h.t.Fatal(err)
	}
	return node
}

// options returns the client options for the settings in a Java properties file.
func (h machine) options(file string) []kgo.Opt {
	h.t.Helper()
	text, err := os.ReadFile(filepath.Join(h.home, file))
	if err != nil {
		h.t.Fatal(err)
	}
	connection, err := kit.ParseClientProperties(string(text))
	if err != nil {
		h.t.Fatal(err)
	}
	options, err := connection.Options()
	if err != nil {
		h.t.Fatal(err)
	}
	return options
}

// TestSecureCluster repeatedly kills each of three nodes at a random point in its first startup. Afterwards, the nodes
// must form a cluster, and a new user must be able to use it.
func TestSecureCluster(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	hosts := []machine{{t, t.TempDir()}, {t, t.TempDir()}, {t, t.TempDir()}}
	first := hosts[0]
	for i, h := range hosts {
		how := []string{"--secure"}
		if i > 0 {
			var invited struct{ Invitation string }
			if err := json.Unmarshal([]byte(first.gregor("cluster", "invite", "-o", "json")), &invited); err != nil {
				t.Fatal(err)
			}
			how = []string{"--join", invited.Invitation}
		}
		for range 6 {
			h.start(time.Millisecond+rand.N(250*time.Millisecond), how...)
		}
		h.start(0, how...)
	}
	hosts[2].gregor("health")
	first.gregor("topic", "create", "t", "--replication", "3", "-c", "min.insync.replicas=3")
	first.createUser("orders")
	first.gregor("user", "allow", "orders", "--produce", "t*")
	client, err := kgo.NewClient(append(first.options("orders/java.properties"), kgo.DefaultProduceTopic("t"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// load continuously produces and consumes records as an unauthenticated client. The test fails if a request fails, or
// if a record is lost, duplicated or out of order.
type load struct {
	client  *kgo.Client
	stop    atomic.Bool
	running sync.WaitGroup
	written atomic.Int64
}

func startLoad(t *testing.T, addresses []string) *load {
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.ClientID("load"), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	l := &load{client: client}
	const last = "last"
	l.running.Go(func() {
		for value := ""; value != last; l.written.Add(1) {
			if value = strconv.FormatInt(l.written.Load(), 10); l.stop.Load() {
				value = last
			}
			if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
				t.Errorf("produce: %v", err)
				client.Close()
				return
			}
		}
	})
	l.running.Go(func() {
		seen := map[string]bool{}
		for !seen[last] {
			fetches := client.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Errorf("consume: %v", err)
				return
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if seen[string(r.Value)] {
					t.Errorf("record %s arrived twice", r.Value)
				}
				if string(r.Value) != last && string(r.Value) != strconv.Itoa(len(seen)) {
					t.Errorf("record %s arrived after %d others", r.Value, len(seen))
				}
				seen[string(r.Value)] = true
			})
		}
	})
	return l
}

// end stops producing and waits until all records have been consumed.
func (l *load) end() {
	l.stop.Store(true)
	l.running.Wait()
	l.client.Close()
}

// adminSalt logs in as the admin, and returns the salt of its password.
func (h machine) adminSalt() string {
	h.t.Helper()
	text, err := os.ReadFile(filepath.Join(h.home, ".local/share/gregor/secrets/admin.properties"))
	if err != nil {
		h.t.Fatal(err)
	}
	settings, err := kit.ParseClientProperties(string(text))
	if err != nil {
		h.t.Fatal(err)
	}
	login := &recordedLogin{Mechanism: scram.Auth{User: settings.SASL.User, Pass: settings.SASL.Password}.AsSha512Mechanism()}
	settings.SASL = nil
	options, err := settings.Options()
	if err != nil {
		h.t.Fatal(err)
	}
	client, err := kgo.NewClient(append(options, kgo.SASL(login))...)
	if err != nil {
		h.t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	return regexp.MustCompile(`,s=[^,]*`).FindString(login.challenge.Load().(string))
}

// recordedLogin records the broker's first SASL challenge.
type recordedLogin struct {
	sasl.Mechanism
	challenge atomic.Value
}

func (l *recordedLogin) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	session, first, err := l.Mechanism.Authenticate(ctx, host)
	return recordedSession{session, l}, first, err
}

type recordedSession struct {
	sasl.Session
	login *recordedLogin
}

func (s recordedSession) Challenge(message []byte) (bool, []byte, error) {
	s.login.challenge.CompareAndSwap(nil, string(message))
	return s.Session.Challenge(message)
}

// TestOpenClusterBecomesSecure restarts each of three nodes once, while unauthenticated clients use the cluster.
func TestOpenClusterBecomesSecure(t *testing.T) {
	t.Parallel()
	var hosts []machine
	var addresses []string
	var nodes []*harness.Process
	var starts [][]string
	for i := range 3 {
		addresses = append(addresses, freeAddress(t))
		starts = append(starts, []string{"--listen", "PLAINTEXT://" + addresses[i]})
		if i > 0 {
			starts[i] = append(starts[i], "--join", addresses[0])
		}
		hosts = append(hosts, machine{t, t.TempDir()})
		nodes = append(nodes, hosts[i].start(0, starts[i]...))
	}
	restart := func(i int) {
		t.Helper()
		if err := nodes[i].Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if err := nodes[i].Err(); err != nil {
			t.Errorf("node %d: %v", i, err)
		}
		nodes[i] = hosts[i].start(0, starts[i]...)
	}
	type securing struct {
		State string
		Nodes []struct {
			Node       int32
			Invitation string
		}
		Clients []admin.AnonymousClient
	}
	secure := func(i int, arguments ...string) (state securing) {
		t.Helper()
		if err := json.Unmarshal([]byte(hosts[i].gregor(append([]string{"cluster", "secure", "-o", "json"}, arguments...)...)), &state); err != nil {
			t.Fatal(err)
		}
		return state
	}
	hosts[0].gregor("topic", "create", "t", "-b", addresses[0], "--replication", "3", "-c", "min.insync.replicas=2")
	open := startLoad(t, addresses)
	defer open.end()

	if state := secure(0, "-b", addresses[0]); state.State != "restart" {
		t.Fatalf("first step: %+v", state)
	}
	restart(0)
	state := secure(0)
	if state.State != "invite" || len(state.Nodes) != 2 {
		t.Fatalf("second step: %+v", state)
	}
	for i, n := range state.Nodes {
		if state := secure(i+1, "-b", addresses[i+1], "--join", n.Invitation); state.State != "restart" {
			t.Fatalf("node %d: %+v", n.Node, state)
		}
		restart(i + 1)
	}
	for listed, pause := false, pauses(); !listed; pause() { // until the load client has connected to a restarted node
		state := secure(0)
		if state.State != "ready" || slices.ContainsFunc(state.Clients, func(c admin.AnonymousClient) bool {
			return c.Address != "127.0.0.1" || c.ClientID == wire.NodeClientID
		}) {
			t.Fatalf("third step: %+v", state)
		}
		listed = slices.ContainsFunc(state.Clients, func(c admin.AnonymousClient) bool { return c.ClientID == "load" })
	}
	open.end()
	if open.written.Load() < 2 {
		t.Error("no records were written")
	}

	contains(t, hosts[0].gregor("doctor", "--production"), "▲ logins")
	salt := hosts[0].adminSalt()
	// delegationTokens creates the given number of delegation tokens as the admin, and returns the total number of
	// tokens that the admin has afterwards.
	delegationTokens := func(more int) int {
		t.Helper()
		client, err := kgo.NewClient(hosts[0].options(".local/share/gregor/secrets/admin.properties")...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		tokens := kadm.NewClient(client)
		for range more {
			if _, err := tokens.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{}); err != nil {
				t.Fatal(err)
			}
		}
		all, err := tokens.DescribeDelegationTokens(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(all)
	}
	if n := delegationTokens(2); n != 2 {
		t.Errorf("%d delegation tokens, want 2", n)
	}
	if state := secure(0, "--finish"); state.State != "secure" {
		t.Fatalf("last step: %+v", state)
	}
	if n := delegationTokens(0); n != 0 {
		t.Errorf("%d delegation tokens from the open cluster still work", n)
	}
	if hosts[0].adminSalt() == salt {
		t.Error("the admin still has the credentials that were sent over the unencrypted network")
	}
	restart(1) // the node restarts with the flags from before the cluster was secured
	for i, address := range addresses {
		if err := apptest.Ping(t, address); err == nil {
			t.Errorf("node %d accepts clients without a login", i)
		}
		hosts[i].gregor("health")
	}
	hosts[0].gregor("topic", "create", "after", "--replication", "3", "-c", "min.insync.replicas=3")
	client, err := kgo.NewClient(append(hosts[0].options(".local/share/gregor/secrets/admin.properties"), kgo.DefaultProduceTopic("after"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Error(err)
	}
}

// TestNamedListenersCannotBecomeSecure checks that the command fails before creating keys that would prevent the node
// from starting.
func TestNamedListenersCannotBecomeSecure(t *testing.T) {
	t.Parallel()
	address := porttest.Address()
	h := machine{t, t.TempDir()}
	h.start(0, "--listen", "CLIENTS://"+address, "--set", "listener.security.protocol.map=CLIENTS:PLAINTEXT", "--set", "inter.broker.listener.name=CLIENTS")
	if r := h.run("cluster", "secure", "-b", address); r.status == 0 || !strings.Contains(r.stderr, "node 0 has a listener named CLIENTS") {
		t.Error(r.text())
	}
	if keys, _ := filepath.Glob(filepath.Join(h.home, ".local/share/gregor*/secrets*")); len(keys) > 0 {
		t.Errorf("the command created %v", keys)
	}
}

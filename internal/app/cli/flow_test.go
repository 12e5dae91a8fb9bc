package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/test/harness"
)

// produceAs writes a record with a client id.
func produceAs(t *testing.T, login []kgo.Opt, id, topic string) {
	t.Helper()
	client, err := kgo.NewClient(append(login, kgo.ClientID(id))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func TestFlowShowsWhatEachUserMaySee(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.start()
	g.addUser("reader")
	g.do("topic create open secret-topic -p 1", "user create browser --password-file "+saved(t, "password", []byte("secret")),
		"user allow reader --right describe=open --right describe=group:billing",
		"user allow browser --right describe=open --right describe=group:billing",
		"connector create name=copier connector.class=FileStreamSink topics=open value.converter=StringConverter file="+filepath.Join(g.dir, "copy"))
	login := append(apptest.AsAdmin(t, g.node), kgo.SeedBrokers(g.node.Addresses()[0].String()))
	for _, id := range []string{"web-1", "web-2"} {
		produceAs(t, login, id, "open")
	}
	produceAs(t, login, "payroll", "secret-topic")
	g.do("consume open -g billing -n 2", "consume open -g secret-group -n 2")
	g.until("flow open -o json", "gregor-connect/copier")
	g.want(host.AdminUser, "flow", 0, "web-*", "payroll", "secret-topic", "secret-group", "billing", "copier")

	web := apptest.WebClient(t, g.node)
	check := func(shown, hidden []string) {
		t.Helper()
		for name, ask := range map[string]func() string{
			"the command": func() string { return g.want("reader", "flow -o json", 0) },
			"the console": func() string {
				return apptest.Send(t, web, g.node.Web.URL(), "browser", "GET /v1/flow?internal=true", "")
			},
		} {
			harness.Retry(t, func() (err error) {
				answer := ask()
				for _, word := range hidden {
					if strings.Contains(answer, word) {
						t.Fatalf("%s shows %s: %s", name, word, answer)
					}
				}
				for _, word := range shown {
					if !strings.Contains(answer, word) {
						err = errors.Join(err, fmt.Errorf("%s lacks %s: %s", name, word, answer))
					}
				}
				return err
			})
		}
	}
	check([]string{"topic:open", "group:billing", "you need the Describe permission"}, []string{"secret", "payroll", "web-", "copier"})
	g.do("user allow reader --right describe=cluster", "user allow browser --right describe=cluster")
	check([]string{"topic:open", "group:billing", "web-*", "connector:copier", "not describe every group"}, []string{"secret", "payroll"})
	g.want("reader", "flow secret-topic", 1, "TOPIC_AUTHORIZATION_FAILED")

	// Quotas and "gregor top" know all connectors by one client id.
	harness.Eventually(t, "top has seen the sink", func() bool {
		out := g.want(host.AdminUser, "top --for 1s", 0)
		if strings.Contains(out, "copier") {
			t.Fatal(out)
		}
		return strings.Contains(out, "gregor-connect")
	})
}

func TestFlowKeepsNamesAsText(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	node := sh.start()
	sh.says("flow", "no topics")
	sh.says("topic create orders -p 1")
	produceAs(t, []kgo.Opt{kgo.SeedBrokers(node.Addr())}, "a\x1b[2J\n\"]<b>", "orders")
	sh.says("flow orders", "UPSTREAM", `└─ a·[2J·"]<b> producer`, "DOWNSTREAM")
	sh.says("flow --mermaid", `n1["a·#91;2J·#34;#93;#60;b#62;<br>producer"]`, `n2(["orders<br>topic"])`)
	sh.exits(1, "flow ordres", "does not exist", "orders")
	sh.exits(2, "flow --mermaid -o json", "either")
}

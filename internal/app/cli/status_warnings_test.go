package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestStatusCountsWarningsAndShowsUsersTheirOwn(t *testing.T) {
	g := newGuarded(t)
	g.start()
	g.addUser("shop")
	g.do("topic create history -p 1 -c retention.ms=604800000", "user allow shop --produce history")
	client, err := kgo.NewClient(append(apptest.AsAdmin(t, g.node), kgo.SeedBrokers(g.node.Addresses()[0].String()),
		kgo.ClientID("importer"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	for range 240 {
		records = append(records, &kgo.Record{Topic: "history", Timestamp: time.Now().AddDate(-1, 0, 0)})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	dropped := usage.Mishap{Topic: "history", Reason: wire.LossFalseRetry}
	g.node.Node.API.Losses.Add(usage.Unauthenticated("shop", "till", "127.0.0.1"), dropped, time.Now())

	const remedy = "topic alter history -c retention.ms=-1"
	g.want(host.AdminUser, "status", 0, "status      healthy, with 2 warnings\n", "importer", "expiring on arrival", remedy)
	g.want(host.AdminUser, "status -o json", 0, `"healthy",`)
	if own := g.want("shop", "status", 4, "status      unknown, with 1 warning\n", `"till"`); strings.Contains(own, "importer") {
		t.Errorf("shop sees another user's client:\n%s", own)
	}
	g.do(remedy)
	g.want(host.AdminUser, "status", 0, "status      healthy, with 1 warning\n")
}

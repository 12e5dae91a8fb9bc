//go:build integration

package roundtrip

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// TestUpsertRemedies runs the steps and alternatives that the matrix does not reach.
func TestUpsertRemedies(t *testing.T) {
	t.Parallel()
	const maskKey, route = "MaskField$Key fields=id", "RegexRouter regex=.*items replacement=db.items"
	eachSQLPipeline(t, startPostgres(t), cross("sound", soundFormats[:1], []variation{
		{name: "accepted masked key", source: transforms(maskKey), react: accepting("merged-keys")},
		{name: "accepted custom key", source: "message.key.columns=.*items:kind", hasCustomKey: true,
			react: accepting("merged-keys")},
		{name: "no snapshots", source: transforms(maskKey), react: (*upsertTrip).refillWithoutSnapshots},
		{name: "fixed route", source: transforms(route, maskKey), react: (*upsertTrip).reroute},
		{name: "dismissed", source: "skipped.operations=d,t", react: (*upsertTrip).dismissEarlierSettings},
	}))
}

// warningWith returns the message about a wrong table, which must have a text.
func (u *upsertTrip) warningWith(text string) string {
	u.awaitAnswer("sink/status", text, true)
	message, _ := u.outcome("")
	return message
}

// accepting declares that a flaw is intended. The sink must keep its table, and no longer warn.
func accepting(flaw string) func(*upsertTrip) {
	return func(u *upsertTrip) {
		_, setting, _ := strings.Cut(u.warningWith("iceberg.accept="+flaw), "if that is intended, set ")
		u.set("sink", setting)
		u.apply("sink")
		harness.Retry(u, func() error {
			if message, _, table := u.told("sink"); message != "" || table.Rows == 0 {
				return fmt.Errorf("after %s: %+v %s", setting, table, message)
			}
			return nil
		})
	}
}

// refillWithoutSnapshots has a source whose new topics would stay empty with just a new prefix.
func (u *upsertTrip) refillWithoutSnapshots() {
	u.outcome("")
	u.set("source", "snapshot.mode=no_data")
	u.apply("source")
	message := u.warningWith("snapshot.mode=initial")
	u.obey(message)
	u.wantRightTable(message)
}

// reroute has a source whose topic does not depend on its prefix.
func (u *upsertTrip) reroute() {
	message := u.warningWith("stop the source until it has the following settings and routes to new topics")
	u.runPrinted("stop source")
	u.awaitAnswer("source/status", "STOPPED", true)
	u.set("source", "transforms.t0.replacement=db_2.items")
	u.set("source", printedSettings.FindStringSubmatch(message)[1])
	u.check(connecttest.Call("PUT", u.url+"/connectors/source/config", u.configs["source"]))
	u.runPrinted("resume source")
	u.useNewTopic()
	u.apply("sink")
	u.wantRightTable(message)
}

func (u *upsertTrip) wantRightTable(earlier string) {
	if message, _ := u.outcome(earlier); message != "" {
		u.Fatalf("after the remedy: %s", message)
	}
}

// dismissEarlierSettings corrects the source, but does not repair the rows.
func (u *upsertTrip) dismissEarlierSettings() {
	message := u.warningWith("deleted rows stay")
	u.set("source", printedSettings.FindStringSubmatch(message)[1])
	u.apply("source")
	u.awaitAnswer("source/status", "earlier settings", true)
	u.runPrinted(strings.TrimPrefix(diagnose.Dismissal("source", "public.items").Command, "gregor connector "))
	u.awaitAnswer("source/status", "earlier settings", false)
}

package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestStatusNamesDormantSettingUntilItIsSetAgainOrRemoved(t *testing.T) {
	t.Parallel()
	key := "num.replica.fetchers"
	sh := newShell(t)
	static := config.Static{"listeners": "127.0.0.1:0", key: "1"} // its default follows the machine
	d := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static})
	sh.set("GREGOR_BOOTSTRAP", d.Addresses()[0].String())
	storeAsEarlierVersion := func(broker, value string) {
		stored := make(chan error, 1)
		d.Node.Controller.Edit(func(e *controller.Editor) error {
			e.Add(&metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.BrokerResource, Name: broker}, Key: key, Value: &value})
			return nil
		}, func(_ int64, err error) { stored <- err })
		if err := <-stored; err != nil {
			t.Fatal(err)
		}
		sh.must("", "topic", "create", "after-"+broker+value) // returns when the node has applied both
	}
	expect := func(applied int64, reported bool) (remedies []string) {
		t.Helper()
		status := sh.must("", "status")
		if got := d.Node.API.Layers(d.Node.Image(), "").Int(key); got != applied || strings.Contains(status, key) != reported {
			t.Fatalf("the node applies %d, want %d; want a problem: %v\n%s", got, applied, reported, status)
		}
		return regexp.MustCompile(`config (get|set|unset) .*`).FindAllString(status, -1)
	}
	for broker, flag := range map[string]string{"": "--broker-defaults", "0": "--broker=0"} {
		storeAsEarlierVersion(broker, "1")
		expect(1, false)

		storeAsEarlierVersion(broker, "7")
		if shown := sh.must("", strings.Fields(expect(1, true)[0])...); !strings.Contains(shown, "7") {
			t.Errorf("the first remedy does not show the stored value:\n%s", shown)
		}
		sh.must("", "config", "set", flag, key+"=7")
		expect(7, false)

		storeAsEarlierVersion(broker, "3")
		sh.must("", strings.Fields(expect(1, true)[1])...)
		expect(1, false)
	}

	// Without the node's value, compaction would be off.
	key = "log.cleaner.threads"
	storeAsEarlierVersion("", "0")
	storeAsEarlierVersion("0", "2")
	sh.must("", strings.Fields(expect(1, true)[1])...)
	expect(1, false)
}

package host_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/registry"
)

func TestRegistryFollowsALink(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"no topic", "an empty topic", "a deleted topic"} {
		t.Run(before, func(t *testing.T) {
			t.Parallel()
			start := func() *daemon.Daemon {
				return apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "link.sync.interval.ms": "200"}})
			}
			until := func(d *daemon.Daemon, method, path, body, want string) {
				t.Helper()
				for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
					got := apptest.Schemas(t, http.DefaultClient, d, "", method+" "+path, body)
					if strings.Contains(got, want) {
						return
					} else if method != "GET" || time.Now().After(deadline) {
						t.Fatalf("%s %s: got %s, want %s", method, path, got, want)
					}
				}
			}
			register := func(d *daemon.Daemon, kind, want string) {
				t.Helper()
				until(d, "POST", "/subjects/"+kind+"/versions", fmt.Sprintf(`{"schema":"\"%s\""}`, kind), want)
			}
			source, d := start(), start()
			client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			control := func(action wire.LinkAction) {
				t.Helper()
				command := wire.LinkCommand{Action: action, Name: "old", Spec: wire.LinkSpec{From: source.Addresses()[0].String()}}
				if _, err := admin.New(client, time.Minute).Links.ControlLink(t.Context(), command, time.Minute, nil); err != nil {
					t.Fatal(err)
				}
			}
			until(d, "GET", "/subjects", "", "[]")
			firstOwnID := `"id":4`
			switch before {
			case "an empty topic":
				if until(d, "DELETE", "/config/none", "", "40408"); d.Node.Image().Topic(registry.Topic) == nil {
					t.Fatal("the registry has not created its topic")
				}
			case "a deleted topic":
				firstOwnID = `"id":10000001` // the deleted topic may have had more ids than the copy
				register(d, "float", `"id":1`)
				register(d, "double", `"id":2`)
				if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), registry.Topic); err != nil {
					t.Fatal(err)
				}
			}
			register(source, "string", `"id":1`)
			control(wire.CreateLink)
			until(d, "GET", "/schemas/ids/1", "", "string")
			register(source, "int", `"id":2`)
			until(d, "GET", "/subjects", "", `["int","string"]`)
			register(d, "int", `"id":2`) // as a serializer does when it starts
			register(d, "long", "the link old")
			until(d, "PUT", "/config", `{"compatibility":"NONE"}`, "the link old")
			until(d, "DELETE", "/subjects/int", "", "the link old")
			register(source, "bytes", `"id":3`)
			control(wire.PromoteLink)
			register(d, "long", firstOwnID)
			control(wire.DeleteLink)
			until(d, "GET", "/subjects", "", `["bytes","int","long","string"]`)
		})
	}
}

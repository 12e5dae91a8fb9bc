package host_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/registry"
)

func TestRegistrySkipsTheIDsOfADeletedTopic(t *testing.T) {
	t.Parallel()
	c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
	id := 1
	for range 2 {
		d := apptest.StartHTTP(t, c)
		client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()))
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			got := apptest.Schemas(t, http.DefaultClient, d, "", "POST /subjects/s/versions", `{"schema":"\"int\""}`)
			if want := fmt.Sprintf(`"id":%d,`, id); !strings.Contains(got, want) {
				t.Fatalf("got %s, want %s", got, want)
			}
			if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), registry.Topic); err != nil {
				t.Fatal(err)
			}
			id += 10_000_000
		}
		client.Close()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

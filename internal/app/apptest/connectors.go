package apptest

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// childArgument makes the test binary run connectors.
const childArgument = "run-connectors"

// StartConnectors starts a node whose connectors may use the files in a directory. TestMain must call Main.
func StartConnectors(t *testing.T, c host.Config, files string) *daemon.Daemon {
	t.Helper()
	c.Static = maps.Clone(c.Static)
	c.Static["group.initial.rebalance.delay.ms"] = "0"
	if files != "" {
		c.Static[worker.FilesSetting] = files
	}
	return StartWeb(t, c, web.Config{Connectors: testConnectors("4.4.0", 0), ConnectorArgs: []string{childArgument}})
}

// UntilConnect retries a request to the Connect API until the response contains the wanted string.
func UntilConnect(t *testing.T, web *http.Client, d *daemon.Daemon, user, request, body, want string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		got := Send(t, web, d.Web.URL()+"/connect", user, request, body)
		if strings.Contains(got, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %s, want %s", request, got, want)
		}
	}
}

// FileConnector returns the configuration of a connector that uses its node's schema registry.
func FileConnector(kind, name, topic string) string {
	return fmt.Sprintf(`{"connector.class":"FileStream%s","file":%q,"topic":%q,"topics":%[3]q,"value.converter":"AvroConverter"}`, kind, name, topic)
}

// testConnectors returns the file connectors and Counter, a source that writes 0, 1, 2, … and shows its process id as
// its progress. With the option "harm", it misbehaves after its first record. Snapshots can be queued for it, and it can
// name a slot.
func testConnectors(version string, _ int64) []*connect.Plugin {
	return append(file.Plugins(version), &connect.Plugin{Class: "Counter",
		Options:  []connect.Option{{Name: "harm"}, {Name: debezium.ChunkSizeOption}, {Name: "slot.name"}},
		Slot:     func(c connect.Config) connect.Slot { return connect.Slot{Name: c["slot.name"]} },
		DropSlot: func(context.Context, connect.Config) error { return nil },
		Source: func(_ context.Context, c connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
			s := &counter{config: c}
			s.next, _ = positions(map[string]any{"p": 1})["next"].(int64)
			return s, nil
		},
		Check: func(_ context.Context, c connect.Config) (map[string]string, error) {
			if c["harm"] == "check" {
				harm("panic")
			}
			return nil, nil
		}})
}

type counter struct {
	config connect.Config
	next   int64
	polls  int
}

func (c *counter) Poll(context.Context) ([]connect.SourceRecord, error) {
	time.Sleep(10 * time.Millisecond)
	if c.polls++; c.polls == 2 && c.config["harm"] != "" {
		harm(c.config["harm"])
	}
	c.next++
	return []connect.SourceRecord{{Record: connect.Record{Topic: c.config["name"], Value: c.next - 1}, Provisional: c.config["harm"] != "",
		Source: map[string]any{"p": 1}, Position: map[string]any{"next": c.next}}}, nil
}

func (c *counter) Progress() string { return strconv.Itoa(os.Getpid()) }
func (c *counter) Close() error     { return nil }

func harm(how string) {
	go func() {
		var kept [][]byte
		for how == "allocate" {
			kept = append(kept, slices.Repeat([]byte{1}, 1<<20))
		}
		if how == "unlock" {
			new(sync.Mutex).Unlock() // a fatal error, which nothing can recover
		}
		panic(fmt.Sprint("on purpose", len(kept)))
	}()
	time.Sleep(time.Hour)
}

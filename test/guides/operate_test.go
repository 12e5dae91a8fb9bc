//go:build integration && linux

package guides

import (
	"syscall"
	"testing"
)

func TestMigration(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("new", "gregor start --set link.sync.interval.ms=200", serving)
	startOld := func() {
		r.open("old", "gregor start --data-dir old --listen 127.0.0.2:9092 --http off --set link.sync.interval.ms=200", serving)
	}
	startOld()
	wentBack := func() { r.until("gregor consume orders -e -b old:9092 | wc -l", "3001") }
	r.run("seq 3000 | gregor produce orders --create -b old:9092", "")
	copied := func() { r.until("gregor consume payments -e | wc -l", "100") }
	r.follow([]string{"docs/start/migrate.md"}, map[string]step{
		"gregor link status old":     {waits: true, want: `orders +copying +\d+ +0`},
		"gregor link verify":         {want: "no differences"},
		"gregor link promote old --": {waits: true, want: "nothing is in the way"},
		"gregor connect -b":          {before: func() { r.run("echo new | gregor produce orders", "") }, serves: true, want: "8093"},
		"gregor connector create":    {waits: true},
		"gregor connector offsets":   {before: wentBack, waits: true, want: `\b0 records remain`},
		"gregor link delete old":     {after: func() { r.stop("gregor connect -b", syscall.SIGTERM) }},
		"gregor link delete main":    {before: func() { startOld(); r.run("echo new | gregor produce payments", "") }},
		"gregor link promote back":   {after: func() { r.run("gregor consume payments -e -b old:9092 | wc -l", "101") }},
		"gregor link create main":    {before: func() { r.run("seq 100 | gregor produce payments --create -b old:9092", "") }, after: copied},
		"gregor link failover":       {before: func() { r.stop("old", syscall.SIGKILL) }, want: "What may be lost", after: copied},
	})
}

func TestTopicsAndBackup(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	const node, restored = "gregor start --data-dir data", "gregor start --data-dir new"
	prices := func() { r.run("gregor consume prices -e", "25\n") }
	r.follow([]string{"docs/operate/bucket.md", "docs/use/topics.md", "docs/reference/configuration.md", "docs/operate/backup.md"}, map[string]step{
		node:                {serves: true, want: serving, after: func() { r.run("gregor doctor --bucket file://$PWD/bucket || true", "can be written") }},
		"gregor config get": {want: `retention.ms +3600000`},
		"gregor restore --from file://$PWD/bucket --topic": {after: func() {
			prices()
			r.run("gregor backup now", "")
			r.stop(node, syscall.SIGINT)
		}},
		restored: {serves: true, want: serving, after: prices},
		"tar":    {before: func() { r.stop(restored, syscall.SIGINT) }},
		"gregor start": {serves: true, want: serving, after: func() {
			prices()
			r.run("gregor config get --topic prices cleanup.policy", "compact")
		}},
	})
}

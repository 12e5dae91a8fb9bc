package streams_test

import (
	"os"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

// startCopyable starts a node. copyDisk returns a function that starts the node again from a copy of its disk.
func startCopyable(t *testing.T) (c *cluster, copyDisk func() (goBack func())) {
	dir := t.TempDir()
	broker := gregortest.Start(t, gregortest.OnDisk(dir))
	c = connect(t, broker.Addr(), map[string]int32{"in": 1, "out": 1})
	move := func(to, from string) {
		broker.Stop()
		c.check(nil, os.RemoveAll(to))
		c.check(nil, os.CopyFS(to, os.DirFS(from)))
		broker.Restart()
		*c = *connect(t, broker.Addr(), nil)
	}
	return c, func() func() {
		older := t.TempDir()
		move(older, dir)
		return func() { move(dir, older) }
	}
}

func TestRunningAppGoesBackWithItsCluster(t *testing.T) {
	t.Parallel()
	for later, want := range map[string]string{"b": "1", "bbbbbb": "6"} { // the log stays shorter, or grows past the app
		t.Run(later, func(t *testing.T) {
			t.Parallel()
			c, copyDisk := startCopyable(t)
			c.sendKeys("aa")
			r := c.run(streams.Config{StateDir: t.TempDir(), SessionTimeout: 30 * time.Second}, countOnDisk)
			c.waitUntilCommitted(r)
			goBack := copyDisk()
			c.sendKeys("aaa")
			c.waitUntilCommitted(r)
			r.app.Pause()
			goBack()
			c.sendKeys(later + "a")
			r.app.Resume()
			c.waitForTable("out", map[string]string{"a": "3", "b": want})
		})
	}
}

func TestStateDirectoryFromALostFutureIsDiscarded(t *testing.T) {
	t.Parallel()
	c, copyDisk := startCopyable(t)
	first, second := streams.Config{StateDir: t.TempDir()}, streams.Config{StateDir: t.TempDir()}
	count := func(config streams.Config, keys string) {
		c.sendKeys(keys)
		c.runToEnd(config, countOnDisk)
	}
	count(first, "aa")
	goBack := copyDisk()
	count(first, "aaa")
	goBack()
	count(second, "bbbccc")
	count(first, "ab")
	c.waitForTable("out", map[string]string{"a": "3", "b": "4", "c": "3"})
}

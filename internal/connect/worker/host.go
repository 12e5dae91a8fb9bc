package worker

import (
	"cmp"
	"context"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/plugin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// withSkip makes the Host in ctx count skipped records, and store mismatches and warnings, for this task.
func (t *task) withSkip(ctx context.Context) context.Context {
	h := host.Of(ctx)
	h.OnSkip = func(topic string, reason error) {
		t.activity.Skipped.Add(1)
		t.skipped.add(topic, reason)
	}
	h.Now = kit.Now
	h.StateDir = t.options.stateDirOf(t.id)
	h.OnMismatch = t.reportMismatch
	h.OnWait = func(what string) func() { return t.trouble.wait(what, h.Silence()) }
	h.OnReach = func(ms int64) bool {
		answer, _ := t.ask(question{Kind: askReached, Reached: ms}) // it fails only if the worker is gone
		return answer.IsAwaited
	}
	h.OnBegin = t.trouble.begin
	h.OnCautions = t.trouble.setCautions
	h.OnWarning = func(text string) {
		if t.trouble.warn(text) {
			t.logger.Warn("the connector may lose or change data", "reason", text)
		}
	}
	h.OnAlarm = func(text string) {
		if t.trouble.alarm(text) {
			t.logger.Error("the connector is losing or overwriting data", "reason", text)
		}
	}
	return host.With(ctx, h)
}

// withTopics tells the Host in ctx where a source's records go, and where they have gone.
func withTopics(ctx context.Context, config connect.Config, used []string) context.Context {
	h := host.Of(ctx)
	h.OnRoute, h.OnAddsKeys, h.UsedTopics = routerOf(config), addsKeysOf(config), used
	return host.With(ctx, h)
}

// contextFor returns a context for calling a connector's functions. The secrets are the resolved values of the
// placeholders in its configuration.
func (o *Options) contextFor(ctx context.Context, connector string, secrets []string) context.Context {
	h := host.Host{Client: o.Client, Logger: o.Logger.With("connector", connector), Files: o.files(), SilenceLimit: o.SilenceLimit,
		ExactlyOnce: o.ExactlyOnce, Access: o.Access, Registry: o.Registry}
	h.Registry.URL = cmp.Or(h.Registry.URL, o.Defaults["value.converter.schema.registry.url"])
	for _, t := range o.stateTopics() {
		h.StateTopics = append(h.StateTopics, t.name)
	}
	return host.With(plugin.WithSecrets(ctx, secrets), h)
}

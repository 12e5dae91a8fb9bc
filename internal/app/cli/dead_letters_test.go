package cli

import (
	"strings"
	"testing"
)

func TestSettingsCreateTheirDeadLetterTopics(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	const onError, accepts = "schema.validation.on.error=dead-letter", "errors.deadletterqueue.group.enable"
	sh.must("", "topic", "create", "orders", "payments", "taken", "taken.dlq", "dlq.taken")
	sh.must("", "topic", "create", "new", "-c", onError)
	sh.must("", "topic", "alter", "orders", "-c", onError)
	sh.must("", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	for _, topic := range []string{"new.dlq", "orders.dlq", "dlq.jobs"} {
		if got := sh.must("", "topic", "describe", topic); !strings.Contains(got, accepts) {
			t.Errorf("%s does not accept dead letters:\n%s", topic, got)
		}
	}
	for command, want := range map[string]string{
		"config set --topic payments --dry-run " + onError:                       "nothing was changed",
		"topic alter taken -c " + onError:                                        "gregor topic alter taken.dlq -c " + accepts + "=true",
		"config set --group workers errors.deadletterqueue.topic.name=dlq.taken": "gregor topic alter dlq.taken -c " + accepts + "=true",
		"config set --group workers errors.deadletterqueue.topic.name=failed":    `must start with "dlq."`,
	} {
		if r := sh.run("", strings.Fields(command)...); r.status != 0 || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: status %d: %s", command, r.status, r.stderr)
		}
	}
	if got := sh.must("", "topic", "list"); strings.Contains(got, "payments.dlq") || strings.Contains(got, "failed") {
		t.Errorf("a topic was created in vain:\n%s", got)
	}
}

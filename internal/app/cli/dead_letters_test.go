package cli

import (
	"strings"
	"testing"
)

func TestSettingsCreateTheirDeadLetterTopics(t *testing.T) {
	start(t)
	const onError, accepts = "schema.validation.on.error=dead-letter", "errors.deadletterqueue.group.enable"
	must(t, "", "topic", "create", "orders", "payments", "taken", "taken.dlq", "dlq.taken")
	must(t, "", "topic", "create", "new", "-c", onError)
	must(t, "", "topic", "alter", "orders", "-c", onError)
	must(t, "", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	for _, topic := range []string{"new.dlq", "orders.dlq", "dlq.jobs"} {
		if got := must(t, "", "topic", "describe", topic); !strings.Contains(got, accepts) {
			t.Errorf("%s does not accept dead letters:\n%s", topic, got)
		}
	}
	for command, want := range map[string]string{
		"config set --topic payments --dry-run " + onError:                       "nothing was changed",
		"topic alter taken -c " + onError:                                        "gregor topic alter taken.dlq -c " + accepts + "=true",
		"config set --group workers errors.deadletterqueue.topic.name=dlq.taken": "gregor topic alter dlq.taken -c " + accepts + "=true",
		"config set --group workers errors.deadletterqueue.topic.name=failed":    `must start with "dlq."`,
	} {
		if r := run("", strings.Fields(command)...); r.status != 0 || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: status %d: %s", command, r.status, r.stderr)
		}
	}
	if got := must(t, "", "topic", "list"); strings.Contains(got, "payments.dlq") || strings.Contains(got, "failed") {
		t.Errorf("a topic was created in vain:\n%s", got)
	}
}

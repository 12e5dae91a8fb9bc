package manage

import (
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func TestHealthPrefersListenersWithoutTLS(t *testing.T) {
	for listen, want := range map[string]string{
		"SSL://:1,PLAINTEXT://:2": "127.0.0.1:2", "OUT://:1,IN://:2": "127.0.0.1:2", "SSL://10.0.0.1:1": "10.0.0.1:1", "10.0.0.1:3,SSL://:1": "10.0.0.1:3",
	} {
		variables := []string{"GREGOR_LISTEN=" + listen, "GREGOR_LISTENER_SECURITY_PROTOCOL_MAP=OUT:SSL,IN:PLAINTEXT"}
		if got, _ := localAddress(command.Environment{Variables: variables}); got != want {
			t.Errorf("%s: %s, want %s", listen, got, want)
		}
	}
}

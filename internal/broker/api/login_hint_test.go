package api

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestRefusalOfPlainNamesItsCause(t *testing.T) {
	for isUnsafe, setting := range map[bool]string{true: config.UnencryptedPlain, false: "sasl.enabled.mechanisms"} { // any order
		l := Login{options: &LoginOptions{Mechanisms: []string{"SCRAM-SHA-256"}, PlainIsUnsafe: isUnsafe}}
		_, err := l.handshake(&kmsg.SASLHandshakeRequest{Mechanism: plainMechanism})
		if err == nil || !strings.Contains(err.Error(), setting) {
			t.Errorf("got %v, want a mention of %s", err, setting)
		}
	}
}

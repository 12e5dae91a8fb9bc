package sources

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
)

// excusedLogin does not charge the broker with the wait for a ticket, a token or keys. Each of those has its own limit, and an error
// that names who is silent.
type excusedLogin struct {
	sasl.Mechanism
	line *line
}

func (e excusedLogin) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	e.line.logins.Add(1)
	session, message, err := e.Mechanism.Authenticate(ctx, address)
	e.line.hear(time.Now())
	e.line.logins.Add(-1)
	return session, message, err
}

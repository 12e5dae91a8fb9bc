package awskeys

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/sasl/aws"
)

// lookupTimeout is shorter than the check of a new link or mirror, so that its error names the role.
const lookupTimeout = 6 * time.Second

// Logins finds the keys for the brokers of MSK, and renews those that expire. The zero value is ready, and is safe for concurrent use.
type Logins struct {
	mu             sync.Mutex
	trusted, other login
}

type login struct {
	keys *Keys
	last credentials.Value
}

// For returns the keys for one broker. Each is judged by its own name, because a cluster can advertise any host.
func (l *Logins) For(ctx context.Context, host string) (aws.Auth, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	chosen := &l.other
	if getsRole(strings.ToLower(host)) {
		chosen = &l.trusted
	}
	if chosen.keys == nil {
		chosen.keys = Find(host)
		// The session's name is part of the principal, which a connection cannot change when it logs in again.
		chosen.keys.role.EKSIdentity.RoleSessionName = "gregor"
	}
	value, _ := chosen.keys.GetWithContext(&credentials.CredContext{Context: ctx}) // a chain returns no error
	switch {
	case value.AccessKeyID != "" && value.SecretAccessKey != "":
		chosen.last = value
	case time.Now().Before(chosen.last.Expiration): // the renewal begins early, so it may fail for a while
		value = chosen.last
	default:
		return aws.Auth{}, missing(host, chosen.keys.RoleError())
	}
	return aws.Auth{AccessKey: value.AccessKeyID, SecretKey: value.SecretAccessKey, SessionToken: value.SessionToken}, nil
}

func missing(host string, roleErr error) error {
	const none = "AWS_MSK_IAM finds no valid keys in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or in ~/.aws"
	if roleErr != nil {
		return fmt.Errorf("%s, and cannot assume the machine's role: %v", none, roleErr)
	}
	return fmt.Errorf("%s; the machine's role is only for Amazon's hosts, unless the variable %s lists %s", none, RoleHosts, host)
}

// Hide removes the current session tokens from a text.
func (l *Logins) Hide(text string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, token := range []string{l.trusted.last.SessionToken, l.other.last.SessionToken} {
		if token != "" {
			text = strings.ReplaceAll(text, token, "[hidden]")
		}
	}
	return text
}

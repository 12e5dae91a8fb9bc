package admin

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// AdviseServiceRole adds the remedy to an error with which the brokers have denied a separate registry or worker its own state.
func AdviseServiceRole(err error) error {
	if !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		return err
	}
	return fmt.Errorf(`%w; on Gregor, a wildcard is not enough, so run "gregor role add %s USER"`, err, auth.ServiceRole)
}

package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// SetSCRAMPassword sets a user's password for the named mechanisms only. It creates the user if necessary.
func (c *AccessClient) SetSCRAMPassword(ctx context.Context, user, password string, mechanisms []string) error {
	for _, m := range scramMechanisms {
		if !slices.Contains(mechanisms, m.String()) {
			continue
		}
		upsert := kadm.UpsertSCRAM{User: user, Mechanism: m, Iterations: PasswordIterations, Password: password}
		altered, err := c.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{upsert})
		if err == nil {
			err = altered[user].Err
		}
		if err != nil {
			return Explain(err, altered[user].ErrMessage)
		}
	}
	return nil
}

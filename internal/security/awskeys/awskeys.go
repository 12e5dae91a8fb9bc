// Package awskeys finds the credentials for a node's bucket, for the S3 connectors, and for logins to MSK.
package awskeys

import (
	"os"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// RoleHosts is the environment variable that lists hosts beside Amazon's, such as a proxy, that get the machine's role.
// It is no option of a connector, because the role belongs to whoever runs the machine.
const RoleHosts = "S3_ROLE_HOSTS"

// For returns the credentials for a host: those in the environment, those in ~/.aws/credentials, or the role of the
// machine or pod. Each request would carry the role's session token, so other stores than Amazon's do not get it.
func For(host string) *credentials.Credentials { return Find(host).Credentials }

// Keys are credentials that remember why the role could not be assumed. Without any, requests go unsigned.
type Keys struct {
	*credentials.Credentials
	role role
}

// Find is like For.
func Find(host string) *Keys {
	k := new(Keys)
	k.Credentials = credentials.NewChainCredentials(k.providers(host))
	return k
}

// RoleError returns why the last attempt to assume the role has failed, or nil.
func (k *Keys) RoleError() error {
	if err := k.role.err.Load(); err != nil {
		return *err
	}
	return nil
}

func (k *Keys) providers(host string) []credentials.Provider {
	all := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	if getsRole(strings.ToLower(host)) {
		all = append(all, &k.role)
	}
	return all
}

// role keeps the error that a chain drops.
type role struct {
	credentials.IAM
	err atomic.Pointer[error]
}

func (r *role) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	value, err := r.IAM.RetrieveWithCredContext(c)
	r.err.Store(&err)
	return value, err
}

func getsRole(host string) bool {
	for listed := range strings.SplitSeq(os.Getenv(RoleHosts), ",") {
		if host != "" && strings.EqualFold(strings.TrimSpace(listed), host) {
			return true
		}
	}
	return strings.HasSuffix(host, ".amazonaws.com") || strings.HasSuffix(host, ".amazonaws.com.cn")
}

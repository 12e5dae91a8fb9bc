// Package awskeys finds the credentials for an S3 store, for a node's bucket and for connectors alike.
package awskeys

import (
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// RoleHosts is the environment variable that lists hosts beside Amazon's, such as a proxy, that get the machine's role.
// It is no option of a connector, because the role belongs to whoever runs the machine.
const RoleHosts = "S3_ROLE_HOSTS"

// For returns the credentials for a host: those in the environment, those in ~/.aws/credentials, or the role of the
// machine or pod. Each request would carry the role's session token, so other stores than Amazon's do not get it.
func For(host string) *credentials.Credentials {
	return credentials.NewChainCredentials(providers(host))
}

func providers(host string) []credentials.Provider {
	all := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	if getsRole(strings.ToLower(host)) {
		all = append(all, &credentials.IAM{})
	}
	return all
}

func getsRole(host string) bool {
	for listed := range strings.SplitSeq(os.Getenv(RoleHosts), ",") {
		if host != "" && strings.EqualFold(strings.TrimSpace(listed), host) {
			return true
		}
	}
	return strings.HasSuffix(host, ".amazonaws.com") || strings.HasSuffix(host, ".amazonaws.com.cn")
}

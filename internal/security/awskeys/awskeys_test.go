package awskeys

import (
	"slices"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

func TestOnlyAmazonAndListedHostsGetTheRole(t *testing.T) {
	t.Setenv(RoleHosts, "cache.example, Proxy.example,")
	for host, want := range map[string]bool{
		"s3.amazonaws.com":               true,
		"S3.EU-WEST-1.AMAZONAWS.COM":     true,
		"s3.cn-north-1.amazonaws.com.cn": true,
		"proxy.example":                  true,
		"other.proxy.example":            false,
		"s3.amazonaws.com.example":       false,
		"notamazonaws.com":               false,
		"localhost":                      false,
		"":                               false,
	} {
		got := slices.ContainsFunc(new(Keys).providers(host), func(p credentials.Provider) bool {
			_, isRole := p.(*role)
			return isRole
		})
		if got != want {
			t.Errorf("%q gets the role: %v, want %v", host, got, want)
		}
	}
}

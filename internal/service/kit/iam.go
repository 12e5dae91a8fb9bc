package kit

import (
	"context"
	"errors"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// IAMMechanism logs in to Amazon MSK. The region comes from the broker's name, or else from AWS_REGION.
const IAMMechanism = "AWS_MSK_IAM"

// IAM is a login to MSK. Without keys of its own, it asks for those of the machine at each login.
type IAM struct {
	AccessKey    string `json:"access_key,omitempty"`
	SecretKey    string `json:"secret_key,omitempty"`
	SessionToken string `json:"session_token,omitempty"`

	machine AWSKeys
}

// AWSKeys finds the machine's keys for a broker. Package awskeys does that, with libraries that users' programs should not need.
type AWSKeys interface {
	For(ctx context.Context, host string) (aws.Auth, error)
}

// UseAWSKeys has an effect only on a login to MSK.
func (c Connection) UseAWSKeys(keys AWSKeys) {
	if c.SASL != nil && c.SASL.IAM != nil {
		c.SASL.IAM.machine = keys
	}
}

func iamProperties(keys map[string]string, m config.LoginModule) (*SASL, error) {
	login := IAM{AccessKey: m.Options["awsAccessKeyId"], SecretKey: m.Options["awsSecretAccessKey"], SessionToken: m.Options["awsSessionToken"]}
	isIncomplete := login != IAM{} && (login.AccessKey == "" || login.SecretKey == "")
	switch err := checkModule(m, "IAMLoginModule", "awsAccessKeyId", "awsSecretAccessKey", "awsSessionToken"); {
	case m.Options["awsProfileName"] != "":
		return nil, errors.New("sasl.jaas.config: the option awsProfileName is not supported; name the profile in the variable AWS_PROFILE")
	case err != nil:
		return nil, err
	case !strings.EqualFold(strings.TrimSpace(keys["security.protocol"]), "SASL_SSL"):
		return nil, errors.New("AWS_MSK_IAM needs security.protocol=SASL_SSL")
	case isIncomplete:
		return nil, errors.New("sasl.jaas.config: give both awsAccessKeyId and awsSecretAccessKey, or neither for the machine's keys")
	}
	return &SASL{Mechanism: IAMMechanism, IAM: &login}, nil
}

func (i *IAM) mechanism() (sasl.Mechanism, error) {
	if i.AccessKey == "" && i.machine == nil {
		return nil, errors.New("AWS_MSK_IAM needs awsAccessKeyId and awsSecretAccessKey in sasl.jaas.config here: " +
			"only commands, links and the mirror use the machine's keys")
	}
	return iamMechanism(*i), nil
}

type iamMechanism IAM

func (iamMechanism) Name() string { return IAMMechanism }

func (m iamMechanism) Authenticate(ctx context.Context, address string) (_ sasl.Session, _ []byte, err error) {
	keys := aws.Auth{AccessKey: m.AccessKey, SecretKey: m.SecretKey, SessionToken: m.SessionToken}
	if keys.AccessKey == "" {
		host, _, _ := net.SplitHostPort(address) // the client has dialled it
		if keys, err = m.machine.For(ctx, host); err != nil {
			return nil, nil, err
		}
	}
	keys.UserAgent = "gregor"
	return keys.AsManagedStreamingIAMMechanism().Authenticate(ctx, address)
}

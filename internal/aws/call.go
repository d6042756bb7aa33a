package aws

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

const (
	mostAnswer   = 32 << 20
	attemptFor   = 15 * time.Second
	longestPause = 5 * time.Second
	// A throttled call will pass later. One that got no answer mostly will not, and status waits for it.
	attemptsAnswered, attemptsSilent = 8, 2
)

// Service is a service of AWS.
type Service struct {
	name   string // in addresses, signatures and the actions of IAM
	id     string // in AWS_ENDPOINT_URL_<id>
	target string // before the action, for those that speak JSON
}

// EC2 is the service that lists instances.
func EC2() Service { return Service{name: "ec2", id: "EC2"} }

// SSM is the service that has Parameter Store.
func SSM() Service { return Service{name: "ssm", id: "SSM", target: "AmazonSSM."} }

// SecretsManager is the service of that name.
func SecretsManager() Service {
	return Service{name: "secretsmanager", id: "SECRETS_MANAGER", target: "secretsmanager."}
}

// Call is one request, in the words of an IAM policy.
type Call struct {
	Service  Service
	Region   string
	Action   string // DescribeInstances
	Resource string // what it is about, for messages; "" is all
}

// Query makes a call that takes a form, as those of EC2 do, and returns the answer's XML.
func (s *Session) Query(ctx context.Context, call Call, form url.Values) ([]byte, error) {
	address := s.endpoint(call.Service, call.Region)
	body := url.Values{"Action": {call.Action}, "Version": {"2016-11-15"}}.Encode()
	if len(form) > 0 {
		body += "&" + form.Encode()
	}
	return s.send(ctx, request{
		Call: call, method: http.MethodPost, url: address + "/", body: []byte(body),
		header: http.Header{"Content-Type": {"application/x-www-form-urlencoded; charset=utf-8"}},
	})
}

// JSON makes a call of a service that speaks JSON.
func JSON[Answer, Input any](ctx context.Context, s *Session, call Call, input Input) (Answer, error) {
	var answer Answer
	body, err := json.Marshal(input)
	if err != nil {
		return answer, err
	}
	address := s.endpoint(call.Service, call.Region)
	text, err := s.send(ctx, request{
		Call: call, method: http.MethodPost, url: address + "/", body: body,
		header: http.Header{
			"Content-Type": {"application/x-amz-json-1.1"}, "X-Amz-Target": {call.Service.target + call.Action},
		},
	})
	if err != nil {
		return answer, err
	}
	if json.Unmarshal(text, &answer) != nil { // its error could show a part of a secret
		return answer, fmt.Errorf("%s: the answer is not the JSON of that call", call)
	}
	return answer, nil
}

type request struct {
	Call
	method, url string
	header      http.Header
	body        []byte
}

// send repeats a request with back-off while its failure may pass.
func (s *Session) send(ctx context.Context, r request) ([]byte, error) {
	if err := CheckRegion(r.Region); err != nil {
		return nil, err
	}
	pauses := retry.NewExponentialJitterBackoff(longestPause)
	for attempt := 1; ; attempt++ {
		text, err := s.attempt(ctx, r)
		if err == nil {
			return text, nil
		}
		if attempt >= attemptsFor(err) {
			return nil, err
		}
		pause, _ := pauses.BackoffDelay(attempt-1, err) // fails only without a source of random numbers
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(pause):
		}
	}
}

func (s *Session) attempt(ctx context.Context, r request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptFor)
	defer cancel()
	signed, err := s.sign(ctx, r)
	if err != nil {
		return nil, err
	}
	response, err := s.config.HTTPClient.Do(signed)
	if err != nil {
		return nil, &Unanswered{Call: r.Call, Err: err}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, mostAnswer+1))
	switch {
	case err != nil:
		return nil, &Unanswered{Call: r.Call, Err: err}
	case len(text) > mostAnswer:
		return nil, fmt.Errorf("%s: the answer is larger than %d MiB", r.Call, mostAnswer>>20)
	case response.StatusCode != http.StatusOK:
		return nil, refusalOf(r.Call, response, text)
	}
	return text, nil
}

func (s *Session) sign(ctx context.Context, r request) (*http.Request, error) {
	credentials, err := s.Credentials(ctx)
	if err != nil {
		return nil, err
	}
	signed, err := http.NewRequestWithContext(ctx, r.method, r.url, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	digest := fmt.Sprintf("%x", sha256.Sum256(r.body))
	signed.Header = r.header.Clone()
	signed.Header.Set("X-Amz-Content-Sha256", digest)
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // as S3 wants it
	return signed, signer.SignHTTP(ctx, credentials, signed, digest, r.Service.name, r.Region, time.Now())
}

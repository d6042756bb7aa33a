package aws

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/pgrun/pgrun/internal/base/poll"
)

const (
	maxResponse    = 32 << 20
	attemptTimeout = 15 * time.Second
	maxBackoff     = 5 * time.Second
	// A throttled call succeeds eventually, so it gets many attempts. A call that got no response gets few, because a
	// retry rarely helps and delays pgrun status.
	transientAttempts, noResponseAttempts = 8, 2
)

// Service is a service of AWS.
type Service struct {
	name   string // used in endpoints, signatures and IAM actions
	id     string // in AWS_ENDPOINT_URL_<id>
	target string // X-Amz-Target prefix, for JSON services
}

// EC2 is the service that lists instances.
func EC2() Service { return Service{name: "ec2", id: "EC2"} }

// SSM is the service that provides Parameter Store.
func SSM() Service { return Service{name: "ssm", id: "SSM", target: "AmazonSSM."} }

// SecretsManager is the AWS Secrets Manager service.
func SecretsManager() Service {
	return Service{name: "secretsmanager", id: "SECRETS_MANAGER", target: "secretsmanager."}
}

// Call describes one request in the terms of an IAM policy.
type Call struct {
	Service  Service
	Region   string
	Action   string // DescribeInstances
	Resource string // for messages; "" means all resources
}

// Query makes a call to a service with a form-encoded API, such as EC2, and returns the XML response.
func (s *Session) Query(ctx context.Context, call Call, form url.Values) ([]byte, error) {
	address := s.endpointURL(call.Service, call.Region)
	body := url.Values{"Action": {call.Action}, "Version": {"2016-11-15"}}.Encode()
	if len(form) > 0 {
		body += "&" + form.Encode()
	}
	return s.sendWithRetry(ctx, request{
		Call: call, method: http.MethodPost, url: address + "/", body: []byte(body),
		header: http.Header{"Content-Type": {"application/x-www-form-urlencoded; charset=utf-8"}},
	})
}

// JSON makes a call to a service with a JSON API.
func JSON[Answer, Input any](ctx context.Context, s *Session, call Call, input Input) (Answer, error) {
	var answer Answer
	body, err := json.Marshal(input)
	if err != nil {
		return answer, err
	}
	address := s.endpointURL(call.Service, call.Region)
	text, err := s.sendWithRetry(ctx, request{
		Call: call, method: http.MethodPost, url: address + "/", body: body,
		header: http.Header{
			"Content-Type": {"application/x-amz-json-1.1"}, "X-Amz-Target": {call.Service.target + call.Action},
		},
	})
	if err != nil {
		return answer, err
	}
	if json.Unmarshal(text, &answer) != nil { // the decoder's error could reveal part of a secret
		return answer, &Unanswered{Call: call, Err: errors.New("the response is not the expected JSON")}
	}
	return answer, nil
}

type request struct {
	Call
	method, url string
	header      http.Header
	body        []byte
}

// sendWithRetry retries a request with backoff as long as the failure is transient.
func (s *Session) sendWithRetry(ctx context.Context, r request) ([]byte, error) {
	if err := CheckRegion(r.Region); err != nil {
		return nil, err
	}
	if err := s.awaitCredentials(ctx); err != nil {
		return nil, err
	}
	defer s.outages.announceWait(r.Call)()
	ctx, renew, release := s.limitCall(ctx)
	defer release()
	pauses := retry.NewExponentialJitterBackoff(maxBackoff)
	for attempt := 1; ; attempt++ {
		text, err := s.sendOnce(ctx, r)
		if err == nil {
			return text, nil
		}
		if attempt >= maxAttempts(err) {
			return nil, err
		}
		if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.isThrottled() {
			renew()
		}
		pause, _ := pauses.BackoffDelay(attempt-1, err) // fails only if no random source is available
		if poll.Sleep(ctx, pause) != nil {
			return nil, err
		}
	}
}

// awaitCredentials fetches the credentials beforehand, so that a slow login does not count against a region.
func (s *Session) awaitCredentials(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	_, err := s.Credentials(ctx)
	return err
}

func (s *Session) sendOnce(ctx context.Context, r request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	signed, err := s.signRequest(ctx, r)
	if err != nil {
		return nil, err
	}
	response, err := s.config.HTTPClient.Do(signed)
	if err != nil {
		return nil, &Unanswered{Call: r.Call, Err: err}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse+1))
	switch {
	case err != nil:
		return nil, &Unanswered{Call: r.Call, Err: err}
	case len(text) > maxResponse:
		return nil, fmt.Errorf("%s: the response is larger than %d MiB", r.Call, maxResponse>>20)
	case response.StatusCode != http.StatusOK:
		return nil, parseRefusal(r.Call, response, text)
	}
	return text, nil
}

func (s *Session) signRequest(ctx context.Context, r request) (*http.Request, error) {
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
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // required by S3
	return signed, signer.SignHTTP(ctx, credentials, signed, digest, r.Service.name, r.Region, time.Now())
}

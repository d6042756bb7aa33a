package front

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var credential = regexp.MustCompile(`Credential=([^/]+)/\d+/[^/]+/([^/]+)/aws4_request`)

// instanceRights are all that the role of an instance may do.
var instanceRights = []string{
	"ec2:DescribeInstances", "ssm:GetParameter", "ssm:GetParameters", "secretsmanager:GetSecretValue", "s3:GetObject",
	"sts:AssumeRole",
}

// request is a call in the words of a policy.
type request struct {
	key, service, action string
	form                 url.Values
}

func parse(r *http.Request, body []byte) request {
	q := request{service: "s3"} // only S3 is ever asked without a signature
	if found := credential.FindStringSubmatch(r.Header.Get("Authorization")); found != nil {
		q.key, q.service = found[1], found[2]
	}
	_, name, isJSON := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	switch {
	case isJSON:
	case q.service != "s3":
		q.form, _ = url.ParseQuery(string(body)) // moto refuses what is no form
		name = q.form.Get("Action")
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		name = "GetObject"
	default:
		name = "PutObject"
	}
	q.action = q.service + ":" + name
	return q
}

func (s *Server) call(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	q := parse(r, body)
	// Only moto knows the secrets of assumed roles.
	if (q.key == OperatorKey || q.key == InstanceKey) && !signedRightly(r, q.service, body) {
		refuseEC2(w, http.StatusForbidden, "SignatureDoesNotMatch", "The request's signature is wrong.")
		return
	}
	if s.intercept(w, r, q) {
		return
	}
	if q.action == "ec2:DescribeInstances" {
		body = []byte(q.form.Encode())
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	r.Header.Del("Accept-Encoding")
	s.moto.ServeHTTP(w, r)
}

// intercept reports whether it has answered in moto's place.
func (s *Server) intercept(w http.ResponseWriter, r *http.Request, q request) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	faults := s.state.Faults
	switch {
	case faults.Outage && q.service == "ec2":
		s.counts.Unavailable++
		refuseEC2(w, http.StatusServiceUnavailable, "Unavailable", "The service is unavailable.")
	case !allowed(r, q, faults.Denied):
		s.counts.Denied++
		deny(w, q)
	case q.action != "ec2:DescribeInstances":
		return false
	case s.counts.Throttled < faults.Throttled:
		s.counts.Throttled++
		refuseEC2(w, http.StatusServiceUnavailable, "RequestLimitExceeded", "Request limit exceeded.")
	case faults.EmptyPages:
		return s.emptyPage(w, q.form)
	default:
		return false
	}
	return true
}

func allowed(r *http.Request, q request, denied []string) bool {
	if slices.ContainsFunc(denied, func(action string) bool { return strings.HasPrefix(q.action, action) }) {
		return false
	}
	if q.key == InstanceKey {
		return r.Header.Get("X-Amz-Security-Token") == sessionToken && slices.Contains(instanceRights, q.action)
	}
	return q.key != ""
}

// emptyPage answers with no instances and a token for the page that was asked for. A call with that token is for moto.
func (s *Server) emptyPage(w http.ResponseWriter, form url.Values) bool {
	const mark = "after-an-empty-page-"
	token, after := strings.CutPrefix(form.Get("NextToken"), mark)
	if !after {
		s.counts.EmptyPages++
		fmt.Fprintf(w, `<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">`+
			`<reservationSet/><nextToken>%s</nextToken></DescribeInstancesResponse>`, mark+token)
		return true
	}
	form.Del("NextToken")
	if token != "" {
		form.Set("NextToken", token)
	}
	if !form.Has("InstanceId.1") {
		form.Set("MaxResults", "2")
	}
	return false
}

// deny refuses as each service does. It names no action and no resource: that is left to the caller.
func deny(w http.ResponseWriter, q request) {
	switch q.service {
	case "ec2":
		refuseEC2(w, http.StatusForbidden, "UnauthorizedOperation", "You are not authorized to perform this operation.")
	case "s3":
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")
	case "sts":
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>Denied</Message></Error></ErrorResponse>")
	default:
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"__type":"AccessDeniedException","Message":"The user is not authorized."}`)
	}
}

func refuseEC2(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Response><Errors><Error><Code>%s</Code><Message>%s</Message></Error></Errors></Response>",
		code, message)
}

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

var credential = regexp.MustCompile(`Credential=([^/]+)/\d+/([^/]+)/([^/]+)/aws4_request`)

// instancePermissions are the only actions that the instance role allows.
var instancePermissions = []string{
	"ec2:DescribeInstances", "ssm:GetParameter", "ssm:GetParameters", "secretsmanager:GetSecretValue", "s3:GetObject",
	"sts:AssumeRole",
}

// request describes a call in the terms of an IAM policy.
type request struct {
	key, region, service, action string
	form                         url.Values
}

func parseRequest(r *http.Request, body []byte) request {
	q := request{service: "s3"} // only S3 requests may be unsigned
	if found := credential.FindStringSubmatch(r.Header.Get("Authorization")); found != nil {
		q.key, q.region, q.service = found[1], found[2], found[3]
	}
	_, name, isJSON := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	switch {
	case isJSON:
	case q.service != "s3":
		q.form, _ = url.ParseQuery(string(body)) // moto rejects a malformed form
		name = q.form.Get("Action")
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		name = "GetObject"
	default:
		name = "PutObject"
	}
	q.action = q.service + ":" + name
	return q
}

func (s *Server) handleCall(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	q := parseRequest(r, body)
	if q.region != "" && q.region == s.currentState().Faults.Silent {
		<-r.Context().Done()
		return
	}
	// Only moto knows the secrets of assumed roles.
	if (q.key == OperatorKey || q.key == InstanceKey) && !hasValidSignature(r, q.service, body) {
		refuseEC2(w, http.StatusForbidden, "SignatureDoesNotMatch", "The request's signature is wrong.")
		return
	}
	if s.interceptCall(w, r, q) {
		return
	}
	if q.action == "ec2:DescribeInstances" {
		body = []byte(q.form.Encode())
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	r.Header.Del("Accept-Encoding")
	s.moto.ServeHTTP(w, r)
}

// interceptCall reports whether it responded instead of moto.
func (s *Server) interceptCall(w http.ResponseWriter, r *http.Request, q request) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	faults := s.state.Faults
	switch {
	case faults.Outage && q.service == "ec2":
		s.counts.Unavailable++
		refuseEC2(w, http.StatusServiceUnavailable, "Unavailable", "The service is unavailable.")
	case !isAllowed(r, q, faults.Denied):
		s.counts.Denied++
		denyAccess(w, q)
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

func isAllowed(r *http.Request, q request, denied []string) bool {
	if slices.ContainsFunc(denied, func(action string) bool { return strings.HasPrefix(q.action, action) }) {
		return false
	}
	if q.key == InstanceKey {
		return r.Header.Get("X-Amz-Security-Token") == sessionToken && slices.Contains(instancePermissions, q.action)
	}
	return q.key != ""
}

// emptyPage responds with no instances and a token for the requested page. A call with that token is passed to moto.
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

// denyAccess responds with each service's access-denied error. It omits the action and resource, which the client must
// report itself.
func denyAccess(w http.ResponseWriter, q request) {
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

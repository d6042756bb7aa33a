package plaintext

// The actions that move a running cluster to TLS. roles/pki/move.go describes the steps.
const (
	EnableAction  = "enable-tls"
	RequireAction = "require-tls"
	FinishAction  = "finish-tls"
)

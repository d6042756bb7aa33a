package fault

// Faults of TLS between the members.
const (
	CertificateRejected Code = "certificate-rejected"
	MembersTLSDiffers   Code = "members-tls-differs"
	MembersWithoutTLS   Code = "members-without-tls"
)

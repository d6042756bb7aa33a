# For the OpenTofu code in examples/aws of pgrun, whose variables.tf has more.
# If you change the instances, update cluster.expected in the inventory too.
# Never take a number out of zones: a load balancer cannot lose a subnet.
regions = {
{{- range .Regions }}
  {{ .Name }} = {
    network = "{{ .Network }}"
    zones   = [{{ join .Zones ", " }}]
    instances = {
{{- range .Instances }}
      {{ .Name }} = { zone = {{ .Zone }}, groups = ["{{ join .Groups `", "` }}"] }
{{- end }}
    }
  }
{{- end }}
}
{{- if .Standby }}

standby_region = "{{ (index .Regions 1).Name }}"
{{- end }}

bucket_region = "{{ .BucketRegion }}"
boot_bucket   = "{{ .Bucket "boot" }}"
state_bucket  = "{{ .Bucket "state" }}"

imds:
  user_role: {{ .Name }}-backups    # the only AWS access that pgBackRest, and so a superuser, has
patroni:
  rto: norm
  synchronous_mode: auto        # a commit that was acknowledged survives the loss of the leader
{{- if and (eq (len .Regions) 2) (not .Standby) }}
  # synchronous_site: true      # and of its region, but each commit waits for another region
{{- end }}
  superuser_password: !ssm /pgrun/{{ .Name }}/superuser
  replication_password: !ssm /pgrun/{{ .Name }}/replication
  rewind_password: !ssm /pgrun/{{ .Name }}/rewind
  restapi_password: !ssm /pgrun/{{ .Name }}/restapi
postgres:
  parameters: {max_connections: 200}
  roles:
    - name: app
      password: !ssm /pgrun/{{ .Name }}/app
    - {name: readers, nologin: true}     # for people who only read: member_of: [readers]
  databases:
    - name: app
      owner: app
      grants:
        - {to: public, database: [connect], state: absent}
        - {to: readers, database: [connect], tables: [select], sequences: [select]}

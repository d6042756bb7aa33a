<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="haproxy" version="1.0">
<version>1.0</version>
<longdesc lang="en">Watches the HAProxy that systemd runs on every balancer.</longdesc>
<shortdesc lang="en">Watches HAProxy</shortdesc>
<parameters/>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="40s" interval="2s"/>
<action name="validate-all" timeout="5s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>


# Further stages, for the lab's AWS. They have a file of their own so that a change here leaves the other images valid.

# instance is installed with real cloud-init. It reads only a seed on its disk, and so never looks for a cloud.
FROM installed AS instance
RUN apt-get install -y --no-install-recommends cloud-init curl nftables \
 && printf '%s\n' 'datasource_list: [NoCloud]' 'network: {config: disabled}' \
# Docker gives a host its name, disks and sources, and the image its user and host keys.
      'cloud_init_modules: [bootcmd, write_files]' 'cloud_config_modules: [runcmd]' \
      'cloud_final_modules: [write_files_deferred, scripts_user, final_message]' \
      > /etc/cloud/cloud.cfg.d/99_lab.cfg

# aws has moto, which answers as the APIs of AWS do.
FROM bare AS aws
RUN apt-get update \
 && apt-get install -y --no-install-recommends python3-moto python3-flask python3-flask-cors \
 && apt-get clean

# ansible is aws with the plugin that pgrun's aws_ec2 is compared to. Of Debian's many collections it has only that one.
FROM aws AS ansible
RUN apt-get install -y --no-install-recommends ansible-core \
 && cd /tmp && apt-get download ansible \
 && dpkg-deb --fsys-tarfile ansible_*.deb \
      | tar --extract --directory / ./usr/lib/python3/dist-packages/ansible_collections/amazon/aws \
 && rm ansible_*.deb && apt-get clean

import os
import socket
import subprocess
import sys
import time
import urllib.request
from requests_loop import repeat

with open("miniflux.conf", "w") as conf:
    conf.write("""SETTINGS\n""")
command = ["miniflux", "-c", "miniflux.conf"]
if "migrate" in sys.argv:
    sys.exit(subprocess.call(command + ["-migrate"]))

with socket.create_server(("127.0.0.1", 0)) as free:
    address = free.getsockname()
server = subprocess.Popen(command, env={**os.environ, "LISTEN_ADDR": "%s:%d" % address, "LOG_LEVEL": "error"})
while server.poll() is None and socket.socket().connect_ex(address) != 0:
    time.sleep(0.2)
# The login page stores a session.
repeat(lambda: urllib.request.urlopen("http://%s:%d/" % address).read())
server.kill()

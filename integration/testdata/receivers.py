"""Takes mail and HTTPS requests on this host, and appends each message to /root/received as a line of JSON."""
import email
import email.policy
import http.server
import json
import socketserver
import ssl
import threading


def keep(receiver, text):
    with open("/root/received", "a") as received:
        received.write(json.dumps({"receiver": receiver, "text": text}) + "\n")


class Web(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        keep(self.path, self.headers.get("Authorization", "") + "\n" + body)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"ok")


class Mail(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 lab\r\n")
        for line in self.rfile:
            if line == b"DATA\r\n":
                self.wfile.write(b"354 go on\r\n")
                mail = email.message_from_bytes(b"".join(iter(self.rfile.readline, b".\r\n")), policy=email.policy.default)
                keep("mail", "\n".join([mail["To"], mail["Subject"], mail.get_body().get_content()]))
            self.wfile.write(b"221 bye\r\n" if line == b"QUIT\r\n" else b"250 ok\r\n")


open("/root/received", "a").close()
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/usr/local/share/ca-certificates/receivers.crt", "/root/receivers.key")
web = http.server.ThreadingHTTPServer(("127.0.0.1", 443), Web)
web.socket = tls.wrap_socket(web.socket, server_side=True)
threading.Thread(target=socketserver.ThreadingTCPServer(("127.0.0.1", 2525), Mail).serve_forever).start()
web.serve_forever()

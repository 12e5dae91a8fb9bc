"""A small OAuth provider for test/compat/secure.sh. Usage: oauth.py PORT KEY-FILE

Client "alice" gets tokens for the "kafka" audience, and client "stranger" for a different one. Both use the secret
"secret".
"""
import base64
import json
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

port, key = sys.argv[1:]
issuer = "http://127.0.0.1:" + port


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, data=b""):
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


def token(user):
    now = int(time.time())
    claims = {"iss": issuer, "aud": "kafka" if user == "alice" else "other", "sub": user, "iat": now, "exp": now + 600}
    text = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
    return text + "." + encoded(openssl("dgst", "-sha256", "-sign", key, data=text.encode()))


class Provider(BaseHTTPRequestHandler):
    def answer(self, body, status=200):
        body = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path == "/keys":
            modulus = bytes.fromhex(openssl("rsa", "-in", key, "-noout", "-modulus").decode().strip().split("=")[1])
            self.answer({"keys": [{"kty": "RSA", "kid": "1", "use": "sig", "n": encoded(modulus), "e": "AQAB"}]})
        else:
            self.answer({"issuer": issuer, "jwks_uri": issuer + "/keys", "token_endpoint": issuer + "/token"})

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        user, _, secret = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode().partition(":")
        if secret == "secret":
            self.answer({"access_token": token(user), "token_type": "Bearer", "expires_in": 600})
        else:
            self.answer({"error": "invalid_client"}, 401)


ThreadingHTTPServer(("127.0.0.1", int(port)), Provider).serve_forever()

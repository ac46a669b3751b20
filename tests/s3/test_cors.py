"""Cross-origin requests, as a browser sends them."""
import s3test

ORIGIN = "https://app.example.com"
RULES = [{"ID": "<upload>", "AllowedOrigins": ["https://*.example.com"],
          "AllowedMethods": ["PUT", "POST"], "AllowedHeaders": ["content-type", "x-amz-*"],
          "ExposeHeaders": ["ETag", "x-amz-version-id"], "MaxAgeSeconds": 600},
         {"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]


def cors_headers(response):
    prefix = "access-control-"
    return {name.lower().removeprefix(prefix): value for name, value in response.headers.items()
            if name.lower().startswith(prefix)}


class Cors(s3test.TestCase):
    def setUp(self):
        super().setUp()
        self.set_rules(RULES)

    def set_rules(self, rules):
        self.s3.put_bucket_cors(Bucket=self.bucket, CORSConfiguration={"CORSRules": rules})

    def preflight(self, origin, method, headers=""):
        return s3test.request("OPTIONS", f"/{self.bucket}/a", {
            "Origin": origin, "Access-Control-Request-Method": method,
            "Access-Control-Request-Headers": headers}, endpoint=s3test.SECOND_ENDPOINT)

    def test_rules_are_stored_and_deleted(self):
        self.assertEqual(self.second.get_bucket_cors(Bucket=self.bucket)["CORSRules"], RULES)
        self.s3.delete_bucket_cors(Bucket=self.bucket)
        with self.assertFails(404, "NoSuchCORSConfiguration"):
            self.second.get_bucket_cors(Bucket=self.bucket)
        self.assertError(self.preflight(ORIGIN, "GET"), 403, "AccessForbidden")

    def test_bad_rules_leave_the_old_ones(self):
        for code, rules in [("MalformedXML", []),
                            ("MalformedXML", RULES * 51),
                            ("MalformedXML", [RULES[1] | {"AllowedOrigins": []}]),
                            ("InvalidRequest", [RULES[1] | {"AllowedOrigins": ["*.*"]}]),
                            ("InvalidRequest", [RULES[1] | {"AllowedMethods": ["PATCH"]}]),
                            ("InvalidRequest", [RULES[1] | {"ExposeHeaders": ["a\r\nb: c"]}]),
                            ("MaxMessageLengthExceeded",
                             [RULES[1] | {"AllowedOrigins": ["a" * 70000]}])]:
            with self.subTest(code), self.assertFails(400, code):
                self.set_rules(rules)
        self.assertEqual(self.s3.get_bucket_cors(Bucket=self.bucket)["CORSRules"], RULES)

    def test_the_names_of_a_preflight_request_are_limited(self):
        self.assertEqual([self.preflight(ORIGIN, "PUT", "x-amz-a," * n).status for n in (256, 257)],
                         [200, 403])

    def test_a_preflight_request_gets_the_first_matching_rule(self):
        response = self.preflight(ORIGIN, "PUT", "Content-Type,x-amz-acl")
        self.assertEqual((response.status, cors_headers(response)), (200, {
            "allow-origin": ORIGIN, "allow-credentials": "true", "allow-methods": "PUT, POST",
            "allow-headers": "Content-Type,x-amz-acl", "expose-headers": "ETag, x-amz-version-id",
            "max-age": "600"}))
        self.assertEqual(cors_headers(self.preflight(ORIGIN, "GET")),
                         {"allow-origin": "*", "allow-methods": "GET"})

    def test_origin_method_and_all_headers_must_match(self):
        for wanted in [(ORIGIN + ".invalid", "PUT"), ("http://app.example.com", "PUT"),
                       (ORIGIN, "DELETE"), (ORIGIN, "PUT", "x-amz-acl, range")]:
            with self.subTest(wanted):
                response = self.preflight(*wanted)
                self.assertError(response, 403, "AccessForbidden")
                self.assertEqual(cors_headers(response), {})
        self.assertError(s3test.request("OPTIONS", f"/{self.bucket}/a"), 400, "BadRequest")

    def test_a_rule_grants_no_access_but_lets_the_page_see_the_error(self):
        url = self.s3.generate_presigned_url("put_object", {"Bucket": self.bucket, "Key": "a"})
        altered, unsigned = url.replace("/a?", "/b?"), url.partition("?")[0]
        for target, status in (url, 200), (altered, 403), (unsigned, 403):
            response = s3test.request("PUT", target, {"Origin": ORIGIN}, b"1")
            self.assertEqual((response.status, cors_headers(response).get("allow-origin")),
                             (status, ORIGIN))

    def test_a_response_without_an_origin_varies_by_origin(self):
        response = s3test.request("GET", f"/{self.bucket}", user=self.user)
        self.assertEqual(cors_headers(response), {})
        self.assertIn("Origin", response.headers["Vary"])


if __name__ == "__main__":
    s3test.main()

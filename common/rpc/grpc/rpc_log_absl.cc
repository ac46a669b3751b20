#include <absl/log/globals.h>
#include <absl/log/initialize.h>
#include <absl/log/log_entry.h>
#include <absl/log/log_sink.h>
#include <absl/log/log_sink_registry.h>
#include <string>

extern "C" {
#include "common/rpc/grpc/rpc_log.h"
}

static void (*log_sink)(const char *file, int line, const char *message);

struct forwarder : absl::LogSink {
    void Send(const absl::LogEntry &entry) override
    {
        log_sink(std::string(entry.source_filename()).c_str(),
                 entry.source_line(),
                 std::string(entry.text_message()).c_str());
    }
};

void rpc_log_redirect(void (*sink)(const char *file,
                                   int line,
                                   const char *message))
{
    log_sink = sink;
    absl::InitializeLog();
    absl::SetStderrThreshold(absl::LogSeverityAtLeast::kFatal);
    /* Never freed: gRPC's threads may log while the program exits. */
    absl::AddLogSink(new forwarder);
}

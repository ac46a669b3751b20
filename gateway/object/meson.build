gateway_sources += files()

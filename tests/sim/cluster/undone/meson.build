test('undone_patches', files('check.py'), args: '--apply-only', suite: 'cluster')
